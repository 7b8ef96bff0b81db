// SPDX-License-Identifier: MIT
// The event loop of an invocation of `klock each`, which takes the place of the command in the shared run of
// NAME. It connects the Dispatcher with signals, workers and threads.
#pragma once

#include "app/each/invocation_state.hpp"
#include "app/each/processes/worker_guards.hpp"

namespace klock {

// Call it once the lock is held, and before any thread starts: it changes the environment.
void begin_invocation(Run& run);

struct Dispatched {
  CommandOutcome outcome;    // see Dispatcher::finish()
  bool lacks_marks = false;  // an item has succeeded, and has no mark
};
// Blocks until all commands have ended, and all items are released. For `host_marks`, see Invocation. Errors:
// system; nothing has started then.
Result<Dispatched> dispatch_items(Run& run, const Batch& batch, WorkerGuards& guards, InvocationState& state,
                                  MarkStore* host_marks);

}  // namespace klock
