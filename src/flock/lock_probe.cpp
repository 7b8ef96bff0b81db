// SPDX-License-Identifier: MIT
#include "flock/lock_probe.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <cerrno>

namespace klock {

// Only regular files and directories are opened, because opening a device or a FIFO has side effects.
LockProbe::LockProbe(const std::string& path) {
  struct stat info {};
  if (stat(path.c_str(), &info) != 0 || !(S_ISREG(info.st_mode) || S_ISDIR(info.st_mode))) return;
  for (const int access : {O_RDONLY, O_WRONLY})
    if (!file_) file_.reset(open(path.c_str(), access | O_CLOEXEC | O_NONBLOCK));
}

LockProbe::LockProbe(const FileReference& file) : LockProbe(file.current_path()) {
  if (!file.is_open_at(file_.get())) file_.reset();
}

std::optional<bool> LockProbe::is_locked(bool shared_too) const {
  if (::flock(file_.get(), (shared_too ? LOCK_EX : LOCK_SH) | LOCK_NB) != 0)
    return errno == EWOULDBLOCK ? std::optional(true) : std::nullopt;
  ::flock(file_.get(), LOCK_UN);
  return false;
}

}  // namespace klock
