// SPDX-License-Identifier: MIT
// Remembers a file, if possible without keeping it open, so that its file system can be
// unmounted as soon as the script has closed the file. Nothing here blocks, unless the file system hangs.
#pragma once

#include "util/fd.hpp"

#include <sys/stat.h>

#include <string>

namespace klock {

class FileReference {
 public:
  // `link` is any path that leads to the file now, such as /proc/self/fd/N. `path` is the file's real name.
  FileReference(const std::string& link, std::string path);

  // Returns a path that leads to the file now. The result is empty if the file was removed or renamed, unless
  // this object has had to keep the file open.
  std::string current_path() const;
  // Opens the file with these flags of open(2). The result is invalid if the file is out of reach.
  Fd open(int flags) const;
  // Whether `fd`, which was opened by current_path(), is this file. The name may have passed to another file
  // meanwhile.
  bool is_open_at(int fd) const;
  // Whether the file's real name is gone, or leads to another file by now. False if that cannot be told.
  bool has_lost_name() const;
  const std::string& path() const { return path_; }  // as given to the constructor
  int fd() const { return file_.get(); }             // -1 unless the file has to be kept open

 private:
  const std::string path_;
  struct stat identity_ {};
  dev_t directory_device_ = 0;  // on overlayfs it may differ from the file's
  Fd file_;                     // open only if the name and the inode number cannot identify the file
};

}  // namespace klock
