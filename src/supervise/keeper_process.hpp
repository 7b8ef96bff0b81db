// SPDX-License-Identifier: MIT
#pragma once

#include "util/fd.hpp"

namespace klock {

// Makes this process independent of its caller, as a keeper has to be: a session and a name of its own, none
// of the caller's descriptors, all signals blocked. `harmless`: see release_standard(). Returns a descriptor
// that becomes readable on SIGTERM; invalid if there is none to be had.
Fd become_keeper(int harmless);

}  // namespace klock
