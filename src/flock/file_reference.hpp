// SPDX-License-Identifier: MIT
// Remembers which file is locked without keeping it open, so that its file system can be unmounted as soon as
// the script has closed the file. Nothing here blocks, unless the file system hangs.
#pragma once

#include "util/fd.hpp"

#include <sys/stat.h>

#include <string>

namespace klock {

class FileReference {
 public:
  // `link` leads to the file now, and `path` is its real name.
  FileReference(const std::string& link, std::string path);

  // A path that leads to the file; empty if the file was removed or renamed.
  std::string current_path() const;
  // Whether its name is gone, or leads to another file by now. False in doubt.
  bool has_lost_name() const;

 private:
  const std::string path_;
  struct stat identity_ {};
  Fd file_;  // only where the name or the inode number would not do
};

}  // namespace klock
