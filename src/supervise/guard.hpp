// SPDX-License-Identifier: MIT
#pragma once

#include "supervise/guard_ipc.hpp"
#include "util/fd.hpp"

namespace klock {

// The guard's main function, called right after the fork. `line` is its end of the socket to main. It uses
// the memory that `options` refers to. It closes main's descriptors, and keeps the inherited ones for the
// command.
[[noreturn]] void be_the_guard(Fd line, GuardState& page, const JobOptions& options);

}  // namespace klock
