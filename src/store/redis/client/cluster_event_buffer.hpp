// SPDX-License-Identifier: MIT
// On a Cluster, carries the updates for the index, the log and the statistics to the slot that has those
// keys.
#pragma once

#include "store/redis/client/route.hpp"
#include "util/clock.hpp"
#include "util/interrupt.hpp"
#include "util/threads/parked_thread.hpp"

#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace klock::redis {

class Client;

// A lock's script cannot write to the slot of the index, the log and the statistics. So it returns its
// updates, and this class writes them with scripts/notes.lua. Updates that are not confirmed are kept for the
// next write(), up to a limit. An event that may have been logged is not logged again. An event that is
// written late keeps its original time. One thread at a time may use a buffer.
class ClusterEventBuffer {
 public:
  // `common_keys` are the keys of the index, the log and the statistics, from LockKeys::common().
  ClusterEventBuffer(const Topology& topology, const std::vector<std::string_view>& common_keys,
                     const IdleConnections& idle);
  // Tries once more to write the remaining updates.
  ~ClusterEventBuffer();

  // Begins to find the server of those keys and to connect to it, in a thread that ends with the next
  // write(). That write then needs only one round trip. Precondition: nothing else has been called yet.
  void connect_meanwhile();

  // Stores the updates of one script for the next write(). `packed` is as the script has returned it.
  void keep(std::string packed);

  // Writes the stored updates. Best effort: takes 300 ms at most, and does nothing for 3 s after a failure.
  // With a longer `time`, tries for that long in any case, unless the interrupt is raised.
  void write(Duration time = {}, Interrupt interrupt = {});

 private:
  const std::vector<std::string> keys_;
  const std::unique_ptr<Client> client_;
  const bool shares_connection_;
  std::deque<std::string> kept_;
  std::size_t doubtful_ = 0;  // so many at the front of `kept_` may have been written
  Instant not_before_{};
  ParkedThread connecting_;
};

}  // namespace klock::redis
