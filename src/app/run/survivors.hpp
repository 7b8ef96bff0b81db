// SPDX-License-Identifier: MIT
// The processes that are left when a key of the terminal, such as Ctrl-C, has ended the command. A key is no
// stop, so they get no signal from klock.
#pragma once

#include "app/unstoppable.hpp"

namespace klock {

// Waits for the processes that the key's `signal` has reached, and that still tidy up, but not beyond
// `limit`. Returns a warning if a process is left then, other than a daemon. `since` is when the command
// began.
std::optional<Warning> await_survivors(int signal, Instant since, Instant limit);

}  // namespace klock
