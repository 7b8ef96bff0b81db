// SPDX-License-Identifier: MIT
#pragma once

#include "util/fd.hpp"

namespace klock {

// A descriptor that becomes readable on SIGTERM after become_keeper(). Invalid: see errno.
Fd open_terminate();

// Makes this process independent of its caller, as a keeper has to be: a session and a name of its own, none
// of the caller's descriptors, all signals blocked. `harmless`: see release_standard().
void become_keeper(int harmless);

}  // namespace klock
