// SPDX-License-Identifier: MIT
// The process that takes the place of the command in the shared run of `klock each`. It performs the steps of
// a Schedule: it reads the store, and hands items to its workers. It holds no lock, and starts no command.
#pragma once

#include "app/each/batch.hpp"
#include "app/each/call_state.hpp"
#include "supervise/signals.hpp"

namespace klock {

// For CommandOptions::function. Blocks until all workers have ended, and returns the status of klock-each(1),
// with 75 in place of -E. After an ending signal the process may die of that signal instead.
int dispatch_items(const Batch& batch, const Context& context, const SignalReader& signals, CallState& state);

}  // namespace klock
