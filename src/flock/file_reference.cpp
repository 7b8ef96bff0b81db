// SPDX-License-Identifier: MIT
#include "flock/file_reference.hpp"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/vfs.h>

#include <cerrno>

namespace klock {
namespace {

bool is_same_inode(const struct stat& a, const struct stat& b) {
  return a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

}  // namespace

FileReference::FileReference(const std::string& link, std::string path) : path_(std::move(path)) {
  stat(link.c_str(), &identity_);
  // Keep the file open if its path and inode number cannot identify it: the path leads elsewhere already, or
  // the file is on overlayfs, which may change the inode number at the first write.
  struct statfs system {};
  if (statfs(link.c_str(), &system) != 0 || system.f_type == OVERLAYFS_SUPER_MAGIC || current_path().empty())
    file_.reset(open(link.c_str(), O_PATH | O_CLOEXEC));
}

std::string FileReference::current_path() const {
  if (file_) return "/proc/self/fd/" + std::to_string(file_.get());
  struct stat named {};
  return stat(path_.c_str(), &named) == 0 && is_same_inode(named, identity_) ? path_ : "";
}

bool FileReference::has_lost_name() const {
  struct stat named {};
  if (stat(path_.c_str(), &named) != 0) return errno == ENOENT;
  struct stat locked = identity_;
  return (!file_ || fstat(file_.get(), &locked) == 0) && locked.st_ino != 0 && !is_same_inode(named, locked);
}

}  // namespace klock
