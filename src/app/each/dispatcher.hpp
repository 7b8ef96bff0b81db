// SPDX-License-Identifier: MIT
// The event loop of a call of `klock each`, which takes the place of the command in the shared run of NAME.
// It performs the steps of a Schedule. Whatever may block is left to other threads.
#pragma once

#include "app/each/call_guard.hpp"
#include "app/each/call_state.hpp"

namespace klock {

// Call it once the lock is held, and before any thread starts: it changes the environment.
void begin_call(Run& run);

struct Dispatched {
  CommandOutcome outcome;    // has the status of klock-each(1), with 75 in place of -E
  bool lacks_marks = false;  // an item has succeeded, and has no mark
};
// Blocks until all commands have ended, and all items are released. Errors: system; nothing has started then.
Result<Dispatched> dispatch_items(Run& run, const Batch& batch, CallGuard& guard, CallState& state);

}  // namespace klock
