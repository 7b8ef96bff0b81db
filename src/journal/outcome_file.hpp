// SPDX-License-Identifier: MIT
// Writes the outcome file, which tells the caller how a run has ended.
#pragma once

#include "util/result.hpp"

#include <sys/stat.h>

#include <string>
#include <string_view>

namespace klock {

// Replaces the file `path` with `text` atomically, keeping its owner and mode. The file is written to
// directly if it cannot be replaced: if it is not a regular file, names an open descriptor (/dev/fd/N), has a
// second hard link or an ACL, has an owner that we cannot set, or is in a directory that we may not write to.
// But a regular file that we may not write to is replaced if possible, even if its owner changes. Errors:
// system, also if the file is a program.
Status write_outcome(const std::string& path, const std::string& text);

// The outcome that an earlier run has left in a regular file. Both functions block if the file system hangs.
class EarlierOutcome {
 public:
  explicit EarlierOutcome(std::string path);

  // Empties the file if it begins with `start`, as every outcome does, and nobody has written to it since the
  // constructor ran. Best effort.
  void clear(std::string_view start) const;

 private:
  std::string path_;
  struct stat status_ {};
};

}  // namespace klock
