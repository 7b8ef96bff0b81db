// SPDX-License-Identifier: MIT
// Reads small files whole, such as those of /proc.
#pragma once

#include <cstddef>
#include <string>

namespace klock {

// At most `limit` bytes of a file, in particular of /proc; "" if it can't be read.
std::string read_small_file(const std::string& path, std::size_t limit);

// At most `limit` bytes from `fd` up to its end; "" for fd -1.
std::string read_all(int fd, std::size_t limit);

}  // namespace klock
