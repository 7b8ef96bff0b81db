// SPDX-License-Identifier: MIT
// Appends lines to a file that several processes write at once. Each line takes one write(2), so lines never
// mix. If the writers reopen the file for each line, it may be renamed at any time. No call blocks on a pipe
// whose reader is slow.
#pragma once

#include "util/fd.hpp"

#include <sys/types.h>

#include <string>
#include <string_view>

namespace klock {

// Opens the file for appending, and creates it with `mode` if it is missing. On failure the returned
// descriptor is not open, and errno tells why.
Fd open_for_lines(const std::string& path, mode_t mode);

// Appends `line` and a newline. Returns 0 or an errno. If a full disk cuts the line short, the fragment is
// removed, or failing that, ended with a newline.
int append_line(const Fd& file, std::string_view line);

}  // namespace klock
