// SPDX-License-Identifier: MIT
// Writes the log and the statistics for a TransactionSession, which cannot use scripts/log.lua.
#pragma once

#include "lease/event.hpp"
#include "store/redis/client/client.hpp"
#include "store/redis/schema/keys.hpp"
#include "store/redis/schema/record.hpp"

#include <memory>
#include <optional>
#include <string>

namespace klock::redis {

// Writes the events of one claim as scripts/log.lua does, but with plain commands, directly after each
// change. Best effort: a call usually takes two round trips, and reports no error. Nothing is written where
// the user lacks a right. One thread at a time.
class TransactionLog {
 public:
  // `client` is the client for the lock's own keys. The references must outlive this object. `time` is how
  // long one write() or extend() may take.
  TransactionLog(const Topology& topology, const LockKeys& keys, Client& client, Duration time)
      : topology_(topology), keys_(keys), client_(client), time_(time) {}

  // Logs and counts the event. An event with a ttl also records its hold as open (scripts/open.lua), unless
  // the hold is detached (Event::unrenewed). A detached hold is likely to expire, and only scripts remove
  // expired open holds. With `if_open` the event is written only if its hold is still open, as somebody else
  // may have logged the end already.
  void write(const Event& event, Interrupt interrupt, bool if_open = false);
  // Updates the open hold of `event`: its lease now lasts for `life`, and its entry has the state `state`.
  void extend(const Event& event, Milliseconds life, std::string_view state, Interrupt interrupt);

  // The client for the keys that all locks share: the index, the log and the statistics.
  Client& client();

 private:
  // The state of one hash of statistics.
  struct Hash {
    std::string key;
    bool is_usable = false;  // we can read both this hash and the set of groups
    std::int64_t acquired = 0;
    std::int64_t longest = 0;  // the maximum so far of the histogram that the event adds to
    std::string open;          // the value of the open hold's field; "": none
  };
  struct Seen {
    std::int64_t now_ms = 0;
    bool log_is_usable = false;
    Hash own;
    Hash other;
    std::optional<std::string> score;  // our group's score in the set of groups; nullopt: not in the set
    std::int64_t groups = 0;
    // A lock of our group was acquired before. This can be known even if the group is not in the set of
    // groups.
    bool came_before = false;
  };

  std::optional<Seen> read_state(const Event& event, Instant deadline, Interrupt interrupt);
  const Hash& choose_hash(const Event& event, const Seen& seen, Pipeline& out, Instant deadline,
                          Interrupt interrupt);
  void write_job(Event event, std::int64_t now_ms, Instant deadline, Interrupt interrupt);
  void commit(const Pipeline& writes, Instant deadline, Interrupt interrupt);

  const Topology& topology_;
  const LockKeys& keys_;
  Client& client_;
  const Duration time_;
  // The client for the keys that all locks share (log and statistics). It is used only on a Cluster, where
  // they may lie in another slot than the lock.
  std::unique_ptr<Client> elsewhere_;
  bool refused_ = false;
};

}  // namespace klock::redis
