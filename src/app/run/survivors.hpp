// SPDX-License-Identifier: MIT
// What a run does about the processes that its command has left behind. Nothing here sends a signal. Only
// descendants that have begun at `since` or later count.
#pragma once

#include "app/run/plan.hpp"
#include "app/stop/unstoppable.hpp"

namespace klock {

// Waits for the processes that the `signal` of a terminal's key has reached, but not beyond `limit`.
void await_interrupted(int signal, Instant since, Instant limit);

// Waits up to `time` for the tails of the command's pipelines; see await_tails().
void await_tails_of_command(const Plan& plan, Instant since, Duration time);

// Names the processes that a stop has not reached, unless one of them keeps the lock. May wait 400 ms for
// them to end.
std::optional<Warning> warn_of_missed(const Plan& plan, Instant since);

}  // namespace klock
