// SPDX-License-Identifier: MIT
// The record of one lock as the rules see it, and the change that they make to it. A backend reads the first
// and writes the second, and understands neither.
//
// A record has a version, and a change is written only if that version is still the stored one. A renewal is
// exempt: it moves the expiry of one entry and leaves the version alone, so it cannot lose against other
// clients. In return, every other change also checks the expiry of each entry that it replaces or removes.
#pragma once

#include "lease/event.hpp"
#include "lease/lock_state.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace klock::rules {

// A time by the store's clock, since 1970, or a difference of such times.
using Time = std::chrono::microseconds;

enum class State {
  held,      // a hold
  left,      // a hold that its holder has released, and that lasts for as long as a joined run does
  cooldown,  // the rest of a --min-hold
  joined,    // a run that shares the hold Entry::parent
  waiting,   // a place in the queue
  ended      // a hold that somebody else has ended; the entry stays to tell the holder who did so
};

// What keeps a hold alive, and so what a release by token has to do.
enum class Owner { run, script, nobody };

// What one claim has in the record.
struct Entry {
  std::string id;             // see entry_id(); it does not reveal the token
  std::uint64_t version = 0;  // the version of the record that last replaced this entry
  Time expires{};             // the end of the lease; for a waiter, when its next look is overdue

  State state = State::held;
  Owner owner = Owner::run;
  LockName lock;
  std::string public_id;  // Token::id()
  ProcessInfo who;
  Mode mode = Mode::exclusive;
  std::size_t slots = 0;
  Time since{};     // the start of the hold, or of the wait
  Time ttl{};       // for State::left, what remained of the lease at the release
  Time min_hold{};  // set by the holder's release
  std::uint64_t fence = 0;
  std::optional<StopRequest> stop;
  std::string parent;
  Time ticket{};        // orders the queue
  bool asleep = false;  // the waiter has no connection between its looks, so nobody waits for it
  bool passed = false;  // the waiter has missed a turn, and gets no other before its next look

  // Whether the entry keeps incompatible claims out.
  bool occupies() const { return state == State::held || state == State::left || state == State::cooldown; }
};

// What a record has beside its entries.
struct Header {
  std::uint64_t fence = 0;       // the last fence
  std::uint64_t restorable = 0;  // a missing hold with a smaller fence must not be restored
  Time freed{};                  // when a hold last ended, which starts the turn of the next waiter
};

struct StoredMark {
  std::string key;
  ProcessInfo who;
  Time since{};
  Time expires{};
  bool is_fixed = false;  // see Once::is_fixed
  MarkNote note = {};
};

// One snapshot of a lock.
struct Record {
  std::uint64_t version = 0;  // 0: the header is not stored
  Header header;
  std::vector<Entry> entries;      // in any order; also those that have expired
  std::optional<StoredMark> mark;  // only the mark that the reader has asked for
  std::optional<StoredMark> pause;

  Time priority_until{};  // until then other clients leave the next change to one; see
                          // Backend::claim_priority()

  Time now{};  // the store's clock at some moment between `sent` and `received`
  Instant sent{};
  Instant received{};
  Time up_since{};  // when the store was started, if that is known
};

// To be written as a whole or not at all.
struct Change {
  struct Seen {
    std::string id;
    std::uint64_t version = 0;
    Time expires{};
  };

  // With a header, the change needs Record::version, and the `expires` of all of `replaced`, to be unchanged.
  // The record and the entries of `put` then get a new version.
  std::optional<Header> header;
  std::vector<Seen> replaced;
  std::vector<Entry> put;
  std::vector<std::string> erased;
  std::optional<StoredMark> mark;
  // The fence of the hold that this change begins, or 0. Wherever the change has that fence, the store writes
  // its own time instead, if that is greater. Otherwise: (1) A reads; (2) B gets the lock; (3) the store
  // forgets B's hold; (4) A's write arrives, and the later holder has the lower fence.
  std::uint64_t new_fence = 0;

  // Without a header, the change may extend one entry. It needs only that entry's `version` to be unchanged.
  // The entry gets the later of its stored expiry and this one.
  std::optional<Seen> extended;

  std::vector<Event> events;
  std::vector<std::string> wake;  // the ids of entries whose processes should look at the record
  bool durable = false;           // false: a crash of the store may undo the change

  bool is_empty() const { return !header && !extended && events.empty(); }
};

}  // namespace klock::rules
