// SPDX-License-Identifier: MIT
// Lets the klocks of a host take turns at looking at a descriptor's lock and changing it. The workers of a
// script share one descriptor, so without turns each could act on a lock that another has just replaced.
#pragma once

#include "util/fd.hpp"

namespace klock {

// Waits for the turn at the file of `fd`, which lasts until the result is closed. The holder of the turn may
// be frozen, or no klock at all. So after two seconds, and where sockets are denied, the result is not open
// and the caller goes on without the turn.
Fd await_descriptor_turn(int fd);

}  // namespace klock
