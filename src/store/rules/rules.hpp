// SPDX-License-Identifier: MIT
// The rules of a lock: queue, readers, slots, joined runs, minimal holds, marks and stop requests. Each
// function is pure. It takes a record and a request, and returns the reply and the change to write. The reply
// counts only once the change is written; if the record has changed meanwhile, the caller reads it again and
// repeats the call. Every request may be repeated after a lost reply.
#pragma once

#include "lease/lock_store.hpp"
#include "store/rules/record.hpp"

#include <span>

namespace klock::rules {

// This many waiters at the front of a queue stay connected and are woken. The others sleep between looks.
inline constexpr std::size_t k_awake_waiters = 8;

// What a process remembers of its claim from one request to the next. With this knowledge it keeps its place
// in the queue, and restores or logs its hold, even if its entry has gone missing.
struct Memory {
  std::optional<Entry> own;
  std::optional<Entry> parent;    // the hold that `own` has joined
  std::size_t other_holders = 0;  // when the hold began
  Instant reclaim_end{};    // until then a waiter leaves a free lock to a holder that may restore its hold
  Time first_expiry{};      // the earliest end of a lease at a waiter's last look
  std::uint64_t fence = 0;  // the record's last fence at that look
  Instant deadline{};       // from a holder's grant or last renewal
};

struct Caller {
  explicit Caller(Claim its_claim);

  Claim claim;
  std::string id;        // of the claim's entry
  bool started = false;  // see Hold::set_command_started()
  bool listens = true;   // false: Change::wake does not reach this process, so it has to look more often
  std::size_t kept_connections = SIZE_MAX;  // holders beyond this number have to log in for each renewal
  // The place in the queue that a newcomer would have had if it had not yielded to another client's priority.
  std::optional<Time> ticket;
  Memory memory;
};

template <class Reply>
struct Decision {
  Reply reply;
  Change change = {};
  Memory memory = {};  // replaces Caller::memory once the change is written
};

// See Acquisition::attempt(). The record must have the mark of Claim::once, if that mark is stored.
Decision<Result<Attempt>> attempt(const Record& record, const Caller& caller, bool enqueue);

// See Hold::check(). The record may be reduced to the caller's entry and the hold that the caller has joined.
// The decision is then valid only if the reply is Renewed and the change has no header.
Decision<Renewal> renew(const Record& record, const Caller& caller, Hold::Extend extend);

struct Release {
  ReleaseResult result;
  bool asked = false;  // another process has to stop its command first, and will then release the hold
};
// See Hold::release() and Acquisition::cancel(). `in_doubt`: an earlier change of this caller may have been
// written, or may still be on its way.
Decision<Release> release(const Record& record, const Caller& caller, const HoldEnd& end, bool in_doubt);

// See LockStore::evict().
Decision<std::vector<Eviction>> evict(const Record& record, const EvictionRequest& request,
                                      std::span<const Holder> holders);

// See MarkStore::add_marks(). The record must have that mark, if it is stored.
Change add_mark(const Record& record, const Claim& claim, const MarkNote& note);

// Only removes what has expired, and logs it, as each of the functions above does first.
Change sweep(const Record& record);

LockState state_of(const Record& record, const LockName& lock);
std::optional<Mark> mark_of(const Record& record);
std::optional<Pause> pause_of(const Record& record);

}  // namespace klock::rules
