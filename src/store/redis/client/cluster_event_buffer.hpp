// SPDX-License-Identifier: MIT
#pragma once

#include "store/redis/client/route.hpp"
#include "util/clock.hpp"

#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace klock::redis {

class Client;

// On a Cluster, the index, log and statistics have their own slot. Scripts on other servers return notes,
// which this class then writes there (scripts/notes.lua). Notes that cannot be written are kept for the next
// time, up to a limit; such an event carries its original time. One thread at a time.
class ClusterEventBuffer {
 public:
  // `common_keys`: LockKeys::common().
  ClusterEventBuffer(const Topology& topology, const std::vector<std::string_view>& common_keys);
  // Tries once more to write the remaining notes.
  ~ClusterEventBuffer();

  // `packed`: as the script has answered it.
  void keep(std::string packed);

  // Best effort: takes 300 ms at most, and nothing for some seconds after it failed.
  void write();

 private:
  const std::vector<std::string> keys_;
  const std::unique_ptr<Client> client_;
  std::deque<std::string> kept_;
  Instant not_before_{};
};

}  // namespace klock::redis
