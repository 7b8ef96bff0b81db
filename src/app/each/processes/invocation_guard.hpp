// SPDX-License-Identifier: MIT
// The guard of an invocation of `klock each`, which is the guard of its run and starts no command. If the
// klock process dies, it waits for the guards of the workers, stores the marks that are owed, and releases
// all locks.
#pragma once

#include "app/each/processes/worker_guards.hpp"

namespace klock {

// Call it before acquire_locks(). The arguments must last for as long as the guard.
void plan_invocation_guard(Run& run, const Batch& batch, const WorkerGuards& workers);

}  // namespace klock
