// SPDX-License-Identifier: MIT
// --once across an outage that outlasts the lease: the run that has done the work writes its marker when the
// store is back, and the waiters leave it the time for that. A waiter also does so if its request for the
// lock is granted late, because a stall of the store is an outage too; see is_late_grant() in
// lease/wait_loop.cpp.
#pragma once

#include "config/settings.hpp"
#include "lease/lock_store.hpp"
#include "supervise/signals.hpp"

namespace klock {

// Until when klock tries to write the marker of work that has just ended: for ten minutes, or for --wait if
// that is longer. A signal shortens the time to `lease_end`, and a second signal ends it.
class MarkerPatience {
 public:
  MarkerPatience(const Settings& settings, Instant lease_end, bool is_signalled);
  Instant limit() const { return limit_; }
  void on_signal() { limit_ = std::min(limit_, std::exchange(after_signal_, {})); }
  // Reads the pending signals, and returns whether one of them ends a wait. Those count as one signal.
  bool take_signals(SignalReader& signals);

 private:
  Instant limit_;
  Instant after_signal_;
};

// Tries until the marker is written, an error is permanent, or both `least` and the limit of `patience` have
// come. Precondition: the work of Claim::once was complete within its lease.
Status write_late_marker(LockStore& store, const Claim& claim, MarkerPatience& patience, Instant least,
                         SignalReader& signals);

// The error for work that is done, but has no marker because of `why`. `command` would set the marker.
Error missing_mark(const std::string& why, const std::string& command);

// Implements WaitPolicy::await_marker for a claim with Claim::once. `deadline` is
// for the first request. Sleeps for a few seconds, but not beyond `limit`.
Status await_late_marker(LockStore& store, const Claim& claim, Instant limit, Instant deadline,
                         Interrupt interrupt);

}  // namespace klock
