// SPDX-License-Identifier: MIT
#pragma once

#include "util/fd.hpp"

#include <sys/types.h>

#include <string>
#include <string_view>
#include <vector>

namespace klock {

// Shows which hold this process keeps when it runs no command. The mark is an empty memory file with the
// hold's id in its name, visible in /proc/PID/fd. It lasts until the descriptor is closed. On failure the
// descriptor is not open: see errno.
Fd label_hold(std::string_view id);

// Whether `pid` has such a mark. False if the process cannot be inspected.
bool has_hold_label(pid_t pid, std::string_view id);

// Whether a process with this environment, as /proc shows it, was started under the hold with this id.
bool is_under_hold(const std::string& environment, std::string_view id);
// The same for a living process. False if the process cannot be inspected.
bool runs_under_hold(pid_t pid, std::string_view id);

// Publishes the variables (NAME=VALUE) that a run gives its command, because after `env -i` they exist
// nowhere else. Only users who may read the command's environment can see them. Lasts until the descriptor is
// closed. Best effort.
Fd show_variables(const std::vector<std::string>& variables);

// The values of a variable that the process `pid` has published so, if we may read them.
std::string shown_values(pid_t pid, std::string_view variable);

// The values of a variable in our ancestors' environments and show_variables(), as far as we may read them.
// Separated by spaces, the outermost first.
std::string values_among_ancestors(std::string_view variable);

}  // namespace klock
