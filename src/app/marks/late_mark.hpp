// SPDX-License-Identifier: MIT
// --once across an outage that outlasts the lease: the run that has done the work writes its mark when the
// store is back (app/holds/hold_ending.hpp), and the waiters leave it the time for that. A waiter also does
// so if its request for the lock is granted late, because a stall of the store is an outage too; see
// is_late_grant() in lease/wait_loop.cpp.
#pragma once

#include "lease/lock_store.hpp"

namespace klock {

// The error for work that is done, but has no mark because of `why`. `command` would set the mark.
Error missing_mark(const std::string& why, const std::string& command);

// Implements WaitPolicy::await_mark for a claim with Claim::once. `deadline` is for the first request. Sleeps
// for a few seconds, but not beyond `limit`.
Status await_late_mark(LockStore& store, const Claim& claim, Instant limit, Instant deadline,
                       Interrupt interrupt);

}  // namespace klock
