// SPDX-License-Identifier: MIT
#pragma once

#include "util/fd.hpp"

#include <sys/types.h>

#include <string>
#include <string_view>

namespace klock {

// Files to which several processes append lines at once, each line with one write(2): they never mix, and
// whoever opens the file anew for each line may rename it away at any time. None of these blocks on a pipe
// whose reader is slow.

// Creates the file with `mode` if it is missing. On failure the descriptor is not open: see errno.
Fd open_for_lines(const std::string& path, mode_t mode);

// Appends `line` and a newline. Returns 0 or an errno. A line that a full disk cut short is removed, or else
// ended.
int append_line(const Fd& file, std::string_view line);

}  // namespace klock
