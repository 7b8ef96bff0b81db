// SPDX-License-Identifier: MIT
// What a run does about the processes that its command has left behind. Nothing here sends a signal. Only
// descendants that have begun at `since` or later count.
#pragma once

#include "app/holds/command_outcome.hpp"
#include "app/run/plan.hpp"
#include "app/warning.hpp"

namespace klock {

// For a command with a Leftover. Waits for the processes that the signal of a terminal's key has reached, or
// for the tails of the command's pipelines (see await_tails()), but no longer than `longest`. Returns the
// result of warn_of_missed(), if that applies.
std::optional<Warning> await_survivors(const Plan& plan, const CommandOutcome& end, Instant since,
                                       Duration longest);

// Names the processes that a stop has not reached, unless one of them keeps the lock. May wait 400 ms for
// them to end.
std::optional<Warning> warn_of_missed(const Plan& plan, Instant since);

}  // namespace klock
