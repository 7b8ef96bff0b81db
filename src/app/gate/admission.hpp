// SPDX-License-Identifier: MIT
// Takes a run, or an invocation of `klock each`, through the gate. For the main thread. A function that
// returns false has ended the run: its locks are free, and its outcome has the reason.
#pragma once

#include "app/gate/gate.hpp"
#include "app/run/run.hpp"

namespace klock {

// Passes Stage::line, and calls prepare_admitted_run().
bool admit_line(Run& run, Gate& gate);
// For a line that has passed that stage: hands Start::output to the run, and calls prepare_run().
void prepare_admitted_run(Run& run, Gate& gate);

// Calls acquire_locks() with the checks from Stage::store to Stage::held.
bool acquire_through_gate(Run& run, Gate& gate, AcquireOptions options = {});

}  // namespace klock
