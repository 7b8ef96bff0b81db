// SPDX-License-Identifier: MIT
// Detaches a process from its caller, so that it can live on as a keeper.
#pragma once

#include "util/fd.hpp"

#include <functional>

namespace klock {

// Returns a descriptor that becomes readable on SIGTERM once become_keeper() has run. On failure the
// descriptor is invalid, and errno says why.
Fd open_terminate();

// Gives this process a process session and a name of its own, closes the caller's descriptors, and blocks all
// signals. Descriptors 0-2 then point at /dev/null, or at `harmless` if /dev/null cannot be opened.
// `start_guard` is called once the descriptors are closed.
void become_keeper(int harmless, const std::function<void()>& start_guard = {});

}  // namespace klock
