// SPDX-License-Identifier: MIT
#pragma once

#include "util/fd.hpp"

#include <sys/types.h>

#include <string>
#include <string_view>
#include <vector>

namespace klock {

// By this a process that keeps a hold outside of any command shows which: an empty memory file whose name has
// the hold's id, seen in /proc/PID/fd. The hold is marked until the descriptor is closed; not open: errno
// says why.
Fd mark_hold(std::string_view id);

// Whether `pid` has such a mark. What can't be looked into has none.
bool marks_hold(pid_t pid, std::string_view id);

// By this a run shows the variables that it gives its command (NAME=VALUE), to those who may read that
// command's environment anyway: after `env -i` they stand nowhere else. Until the descriptor is closed; best
// effort.
Fd show_variables(const std::vector<std::string>& variables);

// The values of a variable in the environments of our ancestors and in what they show, as far as we may read
// them: the outermost first, with spaces between them.
std::string values_among_ancestors(std::string_view variable);

}  // namespace klock
