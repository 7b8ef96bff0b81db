// SPDX-License-Identifier: MIT
#pragma once

#include "app/flock/flock_line.hpp"
#include "app/run/verdict.hpp"

namespace klock {

// What run() does, for a line written for flock(1) whose file is locked. Failures have been reported.
Verdict run_flock_line(FlockLine& line, const Context& context, SignalReader& signals);

}  // namespace klock
