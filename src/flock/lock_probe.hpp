// SPDX-License-Identifier: MIT
// Asks the kernel whether a file has a flock(2) lock, for when /proc cannot tell.
#pragma once

#include "flock/file_reference.hpp"
#include "util/fd.hpp"

#include <optional>
#include <string>

namespace klock {

class LockProbe {
 public:
  // Opens the file anew, if it is a regular file or a directory.
  explicit LockProbe(const std::string& path);
  explicit LockProbe(const FileReference& file);  // never probes a file that has replaced this one

  bool is_possible() const { return bool(file_); }  // false: the file could not be opened
  int fd() const { return file_.get(); }

  // Whether the file has an exclusive lock, or with `shared_too` any lock. nullopt: the kernel cannot be
  // asked. Does not block. The test locks a free file for a microsecond, in which somebody's `flock -n` would
  // fail.
  std::optional<bool> is_locked(bool shared_too) const;

 private:
  Fd file_;
};

}  // namespace klock
