// SPDX-License-Identifier: MIT
#pragma once

#include "app/flock/flock_invocation.hpp"
#include "app/run/run_outcome.hpp"

namespace klock {

// What run() does, for a line written for flock(1) whose file is locked. Failures have been reported.
RunOutcome run_flock_command(FlockInvocation& line, const Context& context, SignalReader& signals);

}  // namespace klock
