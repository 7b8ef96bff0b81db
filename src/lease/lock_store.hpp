// SPDX-License-Identifier: MIT
#pragma once

#include "lease/claim.hpp"
#include "lease/diagnosis.hpp"
#include "lease/event.hpp"
#include "lease/lease_times.hpp"
#include "lease/lock_state.hpp"
#include "lease/statistics.hpp"
#include "util/clock.hpp"
#include "util/interrupt.hpp"
#include "util/result.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

namespace klock {

// A confirmed hold. `deadline` is safe: the store cannot give the lock to anyone else before it, as it is
// counted from before the request was sent, less the drift allowance (1 % + 2 ms). k_never: the store needs
// no renewal (kernel locks).
struct Lease {
  Instant acquired_at{};
  Instant deadline = k_never;
  std::uint64_t fence = 0;
  bool joined = false;  // an ancestor's hold (Claim::ancestors): it renews; the hold lasts until we leave
  std::string joined_id = {};     // the id of that hold, where it is known
  std::string unwritten = {};     // why the hold's details could not be stored; the lock still works
  bool fence_restarted = false;   // the last fence was above k_fence_limit, so this one comes from the clock
  std::optional<Error> gap = {};  // whom this hold does not exclude, although they would expect it
};

// Lua and JavaScript count exactly up to here. The clock reaches it in the year 2255.
inline constexpr std::uint64_t k_fence_limit = (std::uint64_t{1} << 53) - 2;

struct Interrupted {};

// The outcomes of an attempt to take a lock.
struct Busy {
  std::optional<Holder> holder = {};  // nullopt: taken, but nothing is known of the holder
  bool cooldown = false;              // nobody runs; --min-hold keeps the name taken
  std::size_t ahead = 0;              // waiters before us
  Instant look_again = k_never;       // attempt again by then even without news
  bool full = false;                  // not queued up: Claim::max_waiters are waiting already
  std::string why_polling = {};       // why we must poll instead of being woken
};
// The work is done already (Claim::once): nothing is held.
struct Completed {
  Marker marker;
};
using Attempt = std::variant<Lease, Busy, Completed, Interrupted>;

// The outcomes of a renewal.
struct Renewed {
  Instant deadline = k_never;
  std::optional<StopRequest> stop = {};  // somebody asks us to stop and release
  bool reclaimed = false;             // the record was missing and was restored; nobody held the lock since
  bool joined = false;                // fresh session only: the token belongs to a run that joined the hold
  std::optional<Instant> since = {};  // fresh session only: when the hold began, if known
};
struct NotMine {
  std::optional<Holder> holder = {};
  std::optional<StopRequest> removed = {};  // who removed our record, if that is known
};
struct Gone {
  std::optional<StopRequest> removed = {};
};
using Renewal = std::variant<Renewed, NotMine, Gone, Interrupted>;

enum class Released { done, not_mine, gone, interrupted };
enum class Wake { changed, timeout, interrupted };

// Acquires, holds and releases one claim in a store. Used by one thread at a time (the main thread, then the
// renewal thread, then the main thread again). Every call returns by its deadline, and at once when the
// interrupt is raised. An error means that the state is unknown, never that the hold is lost: the caller may
// try again until its own deadline. After an error the session reconnects at the next call. A "fresh session"
// below is one that has not acquired the hold itself.
class LockSession {
 public:
  virtual ~LockSession() = default;

  // Optional: starts the first attempt without waiting for the answer, so that the caller can do other
  // start-up work meanwhile. A failure shows in attempt().
  virtual void begin(bool enqueue, Instant deadline, Interrupt interrupt) = 0;

  // Takes the lock if it is free and it is our turn. A success whose reply was lost is recognised by the
  // token. After Busy with `enqueue` we are in the queue, and a later attempt keeps our place, even over a
  // new connection. Without `enqueue`, or if the queue is `full`, nothing is left behind. The marker of
  // Claim::once is checked in the same atomic step. Errors: unreachable (LOADING and the like are retried
  // until `deadline`), refused, protocol, system, unsafe (Claim::wait_replicas; the lock is released again),
  // config (the lock is held with a different Claim::slots, or an ancestor holds it shared and we want it
  // exclusively).
  virtual Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) = 0;

  // Blocks until there may be news about our claim. Then a waiter calls attempt(), and a holder renew().
  virtual Result<Wake> wait_for_change(Instant until, Interrupt interrupt) = 0;

  // Leaves the queue. Passes the lock on if it was granted to us meanwhile. Best effort.
  virtual void withdraw(Instant deadline) = 0;

  // Confirms the hold and extends the lease. Only Renewed confirms it; NotMine and Gone mean that it is lost.
  // A joined hold is confirmed but not extended. A fresh session renews the hold that has the claim's token,
  // whatever its mode. A renewal never shortens a lease that a process relies on. Only a detached hold that
  // no run has joined can get shorter: it ends after the claim's ttl.
  virtual Result<Renewal> renew(Instant deadline, Interrupt interrupt) = 0;

  // Confirms the hold without extending it: Renewed has the deadline of the current lease. Also works in a
  // fresh session, with the token of the holder or of a run that has joined the hold.
  virtual Result<Renewal> confirm(Instant deadline, Interrupt interrupt) = 0;

  // Ends the hold if it is ours, and gives the lock to the next waiter in the same step. Also leaves the
  // queue. A fresh session ends the hold that has the claim's token, whatever its mode. The guard does that
  // after the main process has died, and so does a script (Claim::by_token). A script sends a StopRequest
  // with `released` to the process that keeps the hold, and waits if that process has a command to stop. A
  // joined hold lasts until all runs in it have released; the first holder's token is invalid once it has
  // released. Idempotent.
  virtual Result<Released> release(Instant deadline, Interrupt interrupt) = 0;

  // Like release(), and marks Claim::once as completed in the same step, if the hold was ours.
  virtual Result<Released> complete(Instant deadline, Interrupt interrupt) = 0;
  // After complete(): an error if the lock was released, but the mark could not be written.
  virtual Status marked() const { return {}; }

  // Sets whether Claim::min_hold applies at the release. It is off at first, because it applies only to a
  // command that is started. No effect on a joined hold. Errors: system.
  virtual Status count_min_hold(bool counts) = 0;

  // Called once the command has started, for work that should not delay that start.
  virtual void on_command_started() {}

  // Call it before a fork(2) whose child is to take over the hold. Blocks until the session's threads have
  // ended.
  virtual void prepare_fork() {}

  // Sets what the log will say about the coming end: for a waiter the outcome (timed_out, gave_up), for a
  // hold the reason. An order to stop takes precedence.
  virtual void explain_end(EventKind kind, std::string reason) {
    (void)kind;
    (void)reason;
  }

  // Sets the result that the statistics count when the hold is released or lost; none at first. A success
  // counts as a failure unless the hold is simply released. Only for a claim with ProcessInfo::has_result,
  // and not for a joined hold. Never blocks.
  virtual void set_result(RunResult /*result*/) {}

  // After a release: the order to stop or to remove the hold that was found in the same step. A short hold
  // may not have heard of it before.
  virtual std::optional<StopRequest> stop_at_release() const { return std::nullopt; }

  // After a release: whether the hold goes on for the runs that have joined it; the last of them ends it.
  // Needed to log the end if the store does not (LockStore::notes_events()).
  virtual bool stays() const { return false; }

  // Logs that we consider the hold lost, even if the store has not said so, and that the whole command is
  // dead. Ends the hold if it is still ours. Best effort: takes 300 ms at most.
  virtual void note_lost(const std::string& reason) { (void)reason; }

  // The descriptors that keep the hold alive (kernel locks); the guard must keep them open too. At most two;
  // -1 means none. After a renewal the same numbers may refer to other files.
  virtual std::vector<int> hold_fds() const { return {}; }
};

enum class Eviction {
  done,     // asked, or removed
  changed,  // somebody else holds it by now: nothing was done
  gone,     // nobody holds it
  foreign   // another client's lock: it cannot be asked, only removed
};

// A place where locks live. Thread-compatible: sessions are independent of each other.
class LockStore {
 public:
  virtual ~LockStore() = default;

  // For messages: the URL without any secret.
  virtual std::string describe() const = 0;

  // False: a hold ends with the processes that keep it; no lease, no renewal (the ttl means nothing).
  virtual bool has_leases() const = 0;

  // Whether this kind of store supports the claim. Does not contact the store; call it before anything else.
  // Errors: usage, with the reason.
  virtual Status accepts(const Claim& claim) const {
    (void)claim;
    return {};
  }

  virtual std::unique_ptr<LockSession> session(Claim claim) = 0;

  // Reading from a server that may be out of date, such as a replica, is normally an error (not_ready). After
  // this call such reads succeed, for callers that only display the answer. The reading call passes the
  // reason to `on_stale_read`, perhaps several times. Does not apply to sessions, nor to a store that decides
  // by majority: there such a server has no vote.
  virtual void allow_stale_reads(const std::function<void(const Error&)>& /*on_stale_read*/) {}

  virtual Result<LockState> inspect(const LockName& lock, Instant deadline, Interrupt interrupt) = 0;

  // Every lock of this store (of this prefix) that is held, cooling down or waited for and whose name matches
  // the shell pattern (fnmatch(3); empty: all), sorted by name. Cost grows with the locks, not with the
  // database.
  virtual Result<std::vector<LockState>> list(const std::string& pattern, Instant deadline,
                                              Interrupt interrupt) = 0;

  // Asks the holder `shown` to stop and release, and does not wait for that; a hold that no process keeps is
  // removed. Errors: unreachable, refused, system.
  virtual Result<Eviction> ask_stop(const LockName& lock, const Holder& shown, const StopRequest& request,
                                    Instant deadline) = 0;

  // The marker of completed work (Claim::once); nullopt: none.
  virtual Result<std::optional<Marker>> marker(const LockName& lock, const std::string& key,
                                               Instant deadline) = 0;
  // False: there was none.
  virtual Result<bool> clear_marker(const LockName& lock, const std::string& key, Instant deadline) = 0;

  // Removes the hold `shown`, tells the holder, and gives the lock to the next waiter. Blocks for a round
  // trip; with a shared kernel lock, until that holder has unlocked it. Errors: unreachable, refused; system
  // if the holder was told but has not unlocked by the deadline.
  virtual Result<Eviction> remove(const LockName& lock, const Holder& shown, const StopRequest& request,
                                  Instant deadline) = 0;

  // Whether the store logs each change in the step that makes it. If not, the user of a session must pass
  // each Event to note().
  virtual bool notes_events() const { return true; }

  // Adds an event that no session reports to the store's log and statistics. Errors: unreachable, refused,
  // system.
  virtual Status note(const Event& event, Instant deadline, Interrupt interrupt) = 0;

  // Reads the log. Its length is limited, so old events are gone. Errors: unreachable, refused, system.
  virtual Result<EventPage> events(const EventQuery& query, Instant deadline, Interrupt interrupt) = 0;

  // All statistics since the store began to count, sorted by group. They include the holds that
  // EventQuery::find_expired finds. Errors as above.
  virtual Result<std::vector<GroupStatistics>> statistics(Instant deadline, Interrupt interrupt) = 0;

  // After another client's lock was removed (Holder::foreign): wakes that client's waiters, as its own
  // release would have done. Best effort, since they all poll too. Errors: why it was not done.
  virtual Status wake_others(const LockName&, const Holder&, Instant /*deadline*/) { return {}; }

  // Checks whether locks with this lease are safe here: the store's settings, our rights and its response
  // time. Changes and creates nothing. A check that may not read its facts gives Severity::unknown. Errors:
  // unreachable, refused (the login).
  virtual Result<std::vector<Finding>> examine(Duration ttl, Instant deadline, Interrupt interrupt) = 0;
};

}  // namespace klock
