// SPDX-License-Identifier: MIT
// A line of the text that `klock acquire` prints, which lets the keeper stop a script that is process 1.
#pragma once

#include "output/shell_quote.hpp"

#include <sys/types.h>

#include <string>

namespace klock {

// The kernel keeps from process 1 every signal for which that process has no handler, even SIGKILL. So the
// entry point of a container needs a trap. Returns a command that sets a trap for `signal`, or "" if the
// process `owner` needs none.
std::string init_trap(pid_t owner, int signal, Shell shell);

}  // namespace klock
