// SPDX-License-Identifier: MIT
// What a store has to provide for the rules: it reads a record with its own time, writes a change if the
// record is unchanged, and wakes other clients.
#pragma once

#include "lease/hold.hpp"
#include "store/rules/record.hpp"
#include "util/interrupt.hpp"
#include "util/result.hpp"

#include <string>
#include <vector>

namespace klock::rules {

// A longer priority is left over from before the store's clock was set back, and does not count.
inline constexpr Time k_longest_priority = std::chrono::seconds(2);

inline bool has_priority(const Record& record) {
  return record.priority_until > record.now && record.priority_until <= record.now + k_longest_priority;
}

// The limits of one call. A call that is interrupted fails as unreachable.
struct Limits {
  Instant deadline{};
  Interrupt interrupt{};
};

struct Query {
  std::string key;                       // LockName::key
  std::optional<std::string> once = {};  // also read the mark with this key
  std::vector<std::string> ids = {};     // read only these entries; empty: all
  bool is_urgent = false;  // others wait for the change, so it pauses less and yields to one priority only
};

enum class Written {
  done,
  conflict,  // nothing was written, because the record has changed
  unknown    // the connection broke; the change may have been written, or may be written yet
};

struct WriteReply {
  Written outcome;
  std::uint64_t fence = 0;  // what the store has written for Change::new_fence
};

struct Write {
  const std::string& key;
  const Record& read;
  Change change;
};

// One connection, for one thread at a time. It connects when it is needed.
class Backend {
 public:
  virtual ~Backend() = default;

  // Errors: not_ready if the server could give an outdated answer.
  virtual Result<Record> read(const Query& query, Limits limits) = 0;
  // `read` is the record from which the change was made. After an error the outcome is unknown.
  virtual Result<WriteReply> write(const std::string& key, const Record& read, const Change& change,
                                   Limits limits) = 0;

  // These two do the same for many locks, none of which may come twice. They return one element for each. By
  // default each lock takes a request. A backend may answer `conflict` for a change that only write() can do.
  virtual Result<std::vector<Record>> read_all(const std::vector<Query>& queries, Limits limits);
  virtual Result<std::vector<WriteReply>> write_all(const std::vector<Write>& writes, Limits limits);

  // For a client that keeps losing against faster ones. Gives the record a new version, and sets
  // Record::priority_until to `time` from now; the next change with a header ends the priority. Returns the
  // version, or 0 if another client has the priority. It is only advice: exclusion does not depend on it.
  virtual Result<std::uint64_t> claim_priority(const std::string& key, Time time, Limits limits) = 0;

  // From the end of the next read or write on, receives the wake-ups for the entry `id`, if that is possible.
  virtual void listen_for(const std::string& id) = 0;
  virtual bool can_listen() const = 0;  // known after a read
  virtual bool is_listening() const = 0;
  // Wake::changed: a wake-up has come, or the connection has broken. Without a connection it only sleeps.
  virtual Result<Wake> wait(Instant until, Interrupt interrupt) = 0;

  virtual void disconnect() = 0;
  // For a waiter that needs no connection until its next look. The connection may stay open until wait().
  virtual void rest() { disconnect(); }
  // How many holders of one lock, and how many of its waiters, may keep their connections between two
  // requests. Known after a read.
  virtual std::size_t kept_connections() const = 0;
  // Whether the clients of all locks together may have more connections than that, so that a waiter should
  // give up its own. Asks the store; false if it does not answer.
  virtual bool is_crowded(Limits limits) = 0;
  // Likewise for a holder, which gives up its connection only if the holders of many locks would fill the
  // store.
  virtual bool is_crowded_by_holders(Limits limits) = 0;
  // Disconnects a client that is done with its lock. Now and then it removes old data first.
  virtual void finish(Limits limits) = 0;
};

}  // namespace klock::rules
