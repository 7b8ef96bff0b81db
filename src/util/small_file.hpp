// SPDX-License-Identifier: MIT
// Reads small files whole, such as those of /proc.
#pragma once

#include <cstddef>
#include <string>

namespace klock {

// Returns the contents of the file, cut after `limit` bytes; "" if the file cannot be read.
std::string read_small_file(const std::string& path, std::size_t limit);

// Reads from `fd` until its end, an error, or `limit` bytes, and returns what was read; "" for fd -1.
std::string read_all(int fd, std::size_t limit);

}  // namespace klock
