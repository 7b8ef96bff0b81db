// SPDX-License-Identifier: MIT
// --once across an outage that outlasts the lease: the run that has done the work writes its marker when the
// store is back, and the waiters leave it the time for that. A waiter also does so if its request for the
// lock is granted late, because a stall of the store is an outage too; see is_late_grant() in
// lease/wait_loop.cpp.
#pragma once

#include "lease/lock_store.hpp"

namespace klock {

// Tries until the marker is written, an error is permanent, `limit` has come, or the interrupt is raised.
// Precondition: the work of Claim::once was complete within its lease.
Status write_late_marker(LockStore& store, const Claim& claim, Instant limit, Interrupt interrupt);

// Implements WaitPolicy::await_marker for a claim with Claim::once. `deadline` is
// for the first request. Sleeps for a few seconds, but not beyond `limit`.
Status await_late_marker(LockStore& store, const Claim& claim, Instant limit, Instant deadline,
                         Interrupt interrupt);

}  // namespace klock
