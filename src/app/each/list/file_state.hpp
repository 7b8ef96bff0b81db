// SPDX-License-Identifier: MIT
// What `klock each --changed` knows of the file that an item names.
#pragma once

#include <cerrno>
#include <cstdint>
#include <string>
#include <string_view>

namespace klock {

// With this many bytes of --once, any version fits into the 200 bytes of a key.
inline constexpr std::size_t k_longest_round_with_version = 148;

struct FileState {
  int error = 0;  // the errno value of stat(2)
  bool is_regular = false;
  // The version: the size, and the time of the last modification. Only a regular file has a version.
  std::int64_t size = 0, seconds = 0, nanoseconds = 0;

  bool operator==(const FileState&) const = default;
  bool is_missing() const { return error == ENOENT; }
  // "SIZE@SECONDS.NANOSECONDS". It is part of the key of a mark, and so a stored format.
  std::string version() const;
};

// Both functions follow links, and block for as long as the file system does. The second function asks the
// server of a network file system, unless statx(2) is refused.
FileState cached_file_state(std::string_view path);
FileState current_file_state(std::string_view path);

}  // namespace klock
