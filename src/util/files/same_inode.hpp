// SPDX-License-Identifier: MIT
// Tells whether two paths, or two results of stat(2), are of one file.
#pragma once

#include <sys/stat.h>

#include <string>

namespace klock {

inline bool is_same_inode(const struct stat& one, const struct stat& other) {
  return one.st_dev == other.st_dev && one.st_ino == other.st_ino;
}

// These follow symbolic links, and return false if stat(2) fails.
inline bool is_same_inode(const struct stat& one, const std::string& path) {
  struct stat other {};
  return stat(path.c_str(), &other) == 0 && is_same_inode(one, other);
}
inline bool is_same_inode(const std::string& path, const std::string& other_path) {
  struct stat one {};
  return stat(path.c_str(), &one) == 0 && is_same_inode(one, other_path);
}

}  // namespace klock
