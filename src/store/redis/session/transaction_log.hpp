// SPDX-License-Identifier: MIT
#pragma once

#include "lease/event.hpp"
#include "store/redis/client/client.hpp"
#include "store/redis/schema/keys.hpp"
#include "store/redis/schema/record.hpp"

#include <memory>
#include <optional>
#include <string>

namespace klock::redis {

// Writes the log and the statistics of one claim as scripts/log.lua does, but with plain commands, directly
// after each change. Best effort: a call takes two round trips, and reports no error. A user who lacks a
// right writes nothing. One thread at a time.
class TransactionLog {
 public:
  // `client`: that of the lock. The references must outlive this object. `time`: the limit for one call.
  TransactionLog(const Topology& topology, const LockKeys& keys, Client& client, Duration time)
      : topology_(topology), keys_(keys), client_(client), time_(time) {}

  // An event with a ttl opens its hold (scripts/open.lua), unless nobody renews the hold: only scripts clear
  // such fields away. `if_open`: the event is an end that somebody else may have logged already.
  void write(const Event& event, Interrupt interrupt, bool if_open = false);
  // The lease of the open hold of `event` now lasts for `life`; `state` is that of its entry.
  void extend(const Event& event, Milliseconds life, const std::string& state, Interrupt interrupt);

 private:
  // The state of one hash of statistics.
  struct Hash {
    std::string key;
    bool is_usable = false;  // no other program has the key
    std::int64_t acquired = 0;
    std::int64_t longest = 0;  // of the times that the event counts
    std::string open;          // the value of the hold's field; "": none
  };
  struct Seen {
    std::int64_t now_ms = 0;
    bool log_is_usable = false;
    Hash own;
    Hash other;
    std::optional<std::string> score;  // of our group; nullopt: it has no place
    std::int64_t groups = 0;
    bool came_before = false;  // although it has no place
  };

  Client& client();
  std::optional<Seen> look(const Event& event, Instant deadline, Interrupt interrupt);
  const Hash& choose_hash(const Event& event, const Seen& seen, Pipeline& out, Instant deadline,
                          Interrupt interrupt);
  void commit(const Pipeline& writes, Instant deadline, Interrupt interrupt);

  const Topology& topology_;
  const LockKeys& keys_;
  Client& client_;
  const Duration time_;
  std::unique_ptr<Client> elsewhere_;  // on a Cluster, for the keys of the prefix
  bool refused_ = false;
};

}  // namespace klock::redis
