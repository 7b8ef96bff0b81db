// SPDX-License-Identifier: MIT
// What `klock each` knows of the file that an item names.
#pragma once

#include <cerrno>
#include <cstdint>
#include <string>
#include <string_view>

namespace klock {

struct FileState {
  int error = 0;  // the errno value of stat(2)
  bool is_regular = false;
  // The version: the size, and the time of the last modification. Only a regular file has a version.
  std::int64_t size = 0, seconds = 0, nanoseconds = 0;

  bool operator==(const FileState&) const = default;
  bool is_missing() const { return error == ENOENT; }
  // "SIZE@SECONDS.NANOSECONDS". It is part of a mark, and so a stored format.
  std::string version() const;
};

// The Mark::note of an item, from its file before and after the command: the version before, a space, and
// then the size, or "gone", or nothing if neither is known. "" if the item was no regular file. This is a
// stored format. These three functions are pure.
std::string note_of_file(const FileState& before, const FileState& after);
// Whether `file` is the version that the command has got, or is missing as the command has left it.
bool is_version_in_note(std::string_view note, const FileState& file);
// Whether `file` exists, but is not what the command has left.
bool is_other_file(std::string_view note, const FileState& file);

// Both functions follow links, and block for as long as the file system does. The second function asks the
// server of a network file system, unless statx(2) is refused.
FileState cached_file_state(std::string_view path);
FileState current_file_state(std::string_view path);

}  // namespace klock
