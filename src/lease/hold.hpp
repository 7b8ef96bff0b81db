// SPDX-License-Identifier: MIT
// A lock that has been granted: how its holder renews it, hears of stop requests, and releases it.
#pragma once

#include "lease/claim.hpp"
#include "lease/event.hpp"
#include "lease/lock_state.hpp"
#include "util/clock.hpp"
#include "util/interrupt.hpp"
#include "util/result.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

namespace klock {

// A confirmed hold. `deadline` is safe: the store cannot give the lock to anyone else before it, as it is
// counted from before the request was sent, less the drift allowance (1 % + 2 ms). `deadline` is k_never if
// the hold needs no renewal (kernel locks).
struct Lease {
  Instant acquired_at{};
  Instant deadline = k_never;
  std::uint64_t fence = 0;
  // We have joined an outer run's hold (Claim::ancestors). That run renews the hold, which does not end
  // before we have released it too.
  bool joined = false;
  std::string joined_id = {};     // the id of the joined hold
  std::string unwritten = {};     // why the hold's details could not be stored; the lock still works
  bool fence_restarted = false;   // the last fence reached k_fence_limit, so this one comes from the clock
  std::optional<Error> gap = {};  // a warning that this hold fails to exclude some other users
  bool is_guest = false;          // the joined hold is in another user's store, which logs its end
};

// Once a fence has reached this limit, the next one comes from the clock, because Lua and JavaScript count
// exactly only up to 2^53. The clock itself reaches the limit in the year 2255.
inline constexpr std::uint64_t k_fence_limit = (std::uint64_t{1} << 53) - 2;

struct Interrupted {};

// The outcomes of a renewal. Renewed: the hold is still ours. NotMine: somebody else has the lock. Gone: our
// record is missing, and no other holder was found.
struct Renewed {
  Instant deadline = k_never;
  std::optional<StopRequest> stop = {};  // somebody asks us to stop and release
  bool reclaimed = false;             // the record was missing and was restored; nobody held the lock since
  bool joined = false;                // attached hold only: the token belongs to a run that joined the hold
  std::optional<Instant> since = {};  // attached hold only: when the hold began, if known
};
struct NotMine {
  std::optional<Holder> holder = {};
  std::optional<StopRequest> removed = {};  // who removed our record, if that is known
};
struct Gone {
  std::optional<StopRequest> removed = {};
};
using Renewal = std::variant<Renewed, NotMine, Gone, Interrupted>;

enum class Wake { changed, timeout, interrupted };

// Why a hold ends. The log shows `kind` and `reason`, unless somebody has asked the holder to stop.
struct HoldEnd {
  // released: the work has ended. gave_up: the hold was not used. lost: see Hold::release_as_lost().
  EventKind kind = EventKind::gave_up;
  std::string reason = {};
  bool succeeded = false;   // whether the statistics count a started command as a success or a failure
  bool write_mark = false;  // marks Claim::once as completed in the same step, if the hold is still ours
  bool found_done = false;  // the check of --unless has found the work done: a success of the job
  MarkNote note = {};       // for that mark
  bool is_quiet = false;    // for Claim::is_item: the log gets nothing, unless the release was forced
};

// done: our hold has ended. not_mine: somebody else has the lock. gone: our hold was missing, and no other
// holder was found. interrupted: the interrupt was raised, so the outcome is unknown.
enum class Released { done, not_mine, gone, interrupted };

struct ReleaseResult {
  Released status = Released::done;
  // A stop request that the release has found. A short hold may not have seen the request before.
  std::optional<StopRequest> stop = {};
  Status mark = {};  // an error: the lock is released, but the mark could not be written
  // True if the lock stays held, because runs that have joined the hold have not released yet. Only a store
  // without Capabilities::logs_events reports this.
  bool kept_by_joined = false;
  // The hold was missing, and `status` is done only because an earlier try, whose reply was lost, may have
  // ended the hold.
  bool is_assumed = false;
  bool reclaimed = false;  // the store had forgotten the hold, which was restored first (Claim::reclaim)
};

class Pipelined;

// One hold in a store. It comes from Acquisition::take_hold(), or from LockStore::attach() for a process that
// knows only the token (an "attached" hold).
//
// One thread at a time may use it. Every call returns by its deadline, and at once when the interrupt is
// raised. An error means that the state is unknown, never that the hold is lost: the caller may try again,
// and the next call reconnects.
class Hold {
 public:
  virtual ~Hold() = default;

  // Confirms the hold and extends the lease. Only Renewed confirms it; NotMine and Gone mean that it is lost.
  // A joined hold is confirmed but not extended. A renewal never shortens a lease that a process relies on.
  // Only a detached hold that no run has joined can get shorter: it ends after the claim's ttl.
  Result<Renewal> renew(Instant deadline, Interrupt interrupt) {
    return check(Extend::yes, deadline, interrupt);
  }

  // Confirms the hold without extending it: Renewed has the deadline of the current lease. An attached hold
  // may have the token of the holder, or of a run that has joined the hold.
  Result<Renewal> confirm(Instant deadline, Interrupt interrupt) {
    return check(Extend::no, deadline, interrupt);
  }

  // What a store implements for renew() and confirm().
  enum class Extend { no, yes };
  virtual Result<Renewal> check(Extend extend, Instant deadline, Interrupt interrupt) = 0;

  // For HoldRequest. nullptr: the hold makes its requests alone.
  virtual Pipelined* pipelined() { return nullptr; }

  // Blocks until renew() may have something new to report, such as a stop request.
  virtual Result<Wake> wait_for_change(Instant until, Interrupt interrupt) = 0;

  // Ends the hold if it is ours, and gives the lock to the next waiter in the same step. Idempotent.
  //
  // An attached hold ends whatever has the claim's token, a place in the queue too. With Claim::by_token the
  // process that keeps the hold gets a StopRequest with `released`, and the call waits if that process has a
  // command to stop. A joined hold lasts until all its runs have released it; the first holder's token is
  // invalid once that holder has released.
  virtual Result<ReleaseResult> release(const HoldEnd& end, Instant deadline, Interrupt interrupt) = 0;

  // For a holder that considers the hold lost, even if the store has not said so, and whose work is dead.
  // Logs the loss, and ends a lease that is still ours. Best effort.
  static constexpr Duration k_time_to_log_loss = Milliseconds(300);
  void release_as_lost(const std::string& reason) {
    static_cast<void>(release({EventKind::lost, reason}, BootClock::now() + k_time_to_log_loss, {}));
  }

  // Sets whether the command counts as started; at first it does not. From then on Claim::min_hold applies,
  // and the run has a result (ProcessInfo::has_result), which is a failure unless the release says otherwise.
  // Call it before the start, as this process may be killed. No effect on a joined hold. Errors: system.
  virtual Status set_command_started(bool started) = 0;

  // Called after a process was started under the hold, for work that should not delay that start.
  virtual void do_deferred_work() {}

  // Call it before a fork(2) whose child is to take over the hold. Blocks until the hold's threads have
  // ended.
  virtual void prepare_fork() {}

  // The descriptors that keep a kernel lock alive; the guard must keep them open too. There are at most two,
  // and -1 means none. After a renewal the same numbers may refer to other files.
  virtual std::vector<int> descriptors() const { return {}; }
};

// What a hold with ConnectionUse::always_shared implements. Only a HoldRequest, the one request for many
// holds, can use it.
class Pipelined {
 public:
  virtual ~Pipelined() = default;

 private:
  friend class HoldRequest;
  // These add the first try of Hold::check() or Hold::release() to the store's pipeline, and do not block.
  // That call sends the pipeline if it is the first, and otherwise finds its answer.
  virtual void queue_check(Hold::Extend extend) = 0;
  virtual void queue_release(const HoldEnd& end) = 0;
};

// What the statistics count for a hold of `claim`; see Hold::set_command_started().
inline RunResult result_of(const Claim& claim, bool started, bool succeeded) {
  if (!claim.who.has_result || !started) return RunResult::none;
  return succeeded ? RunResult::succeeded : RunResult::failed;
}

}  // namespace klock
