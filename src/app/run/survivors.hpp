// SPDX-License-Identifier: MIT
// Warnings about processes that go on after the command, although the user hardly wants that. Nothing here
// sends a signal.
#pragma once

#include "app/run/plan.hpp"
#include "app/unstoppable.hpp"
#include "supervise/job.hpp"

namespace klock {

// Waits for the processes that the key's `signal` has reached, and that still tidy up, but not beyond
// `limit`. Returns a warning if a process is left then, other than a daemon. `since` is when the command
// began.
std::optional<Warning> await_survivors(int signal, Instant since, Instant limit);

// Returns no warning for Leftover::none, if a process keeps the lock, or if the command has asked setsid to
// fork or to wait. Only descendants that have begun at `since` or later count. May wait 200 ms for them to
// end, or two seconds for the tail of a pipeline if the lease's `deadline` leaves room for that.
std::optional<Warning> leftover_warning(Leftover leftover, const Plan& plan, Instant since,
                                        Instant deadline = k_never);

}  // namespace klock
