// SPDX-License-Identifier: MIT
// `klock flock FILE COMMAND`: the steps of a run (app/run/run.hpp), for a file that is locked already.
#pragma once

#include "app/flock/flock_invocation.hpp"
#include "app/run/run_outcome.hpp"

namespace klock {

// Blocks until the command has ended. Prints the messages for all failures itself. For the main thread.
RunOutcome run_flock_command(FlockInvocation& invocation, const Context& context, SignalReader& signals);

}  // namespace klock
