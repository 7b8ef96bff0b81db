// SPDX-License-Identifier: MIT
#include "flock/file_reference.hpp"

#include "proc/mounts.hpp"
#include "util/files/same_inode.hpp"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/vfs.h>

#include <cerrno>

namespace klock {
namespace {

// The device of the nearest directory above `path` that exists.
dev_t device_above(std::string path) {
  struct stat info {};
  do {
    path.resize(path.find('/') == path.npos ? 0 : path.rfind('/'));
  } while (stat((path + "/").c_str(), &info) != 0 && !path.empty());
  return info.st_dev;
}

}  // namespace

FileReference::FileReference(const std::string& link, std::string path) : path_(std::move(path)) {
  stat(link.c_str(), &identity_);
  const bool has_name = !current_path().empty();
  struct statfs system {};
  const bool may_be_overlay = statfs(link.c_str(), &system) != 0 || system.f_type == OVERLAYFS_SUPER_MAGIC;
  directory_device_ = has_name ? device_above(path_) : identity_.st_dev;
  // On overlayfs a file has the device of its layer, and a directory that of the mount.
  if (const auto mount = may_be_overlay && !has_name ? mount_of(link) : std::nullopt)
    directory_device_ = mount->device;
  // Keep the file open if its path and inode number cannot identify it: the path leads elsewhere already, or
  // the file is on overlayfs, which may change the inode number at the first write.
  if (may_be_overlay || !has_name) file_.reset(::open(link.c_str(), O_PATH | O_CLOEXEC));
}

std::string FileReference::current_path() const {
  if (file_) return "/proc/self/fd/" + std::to_string(file_.get());
  struct stat named {};
  return stat(path_.c_str(), &named) == 0 && is_same_inode(named, identity_) ? path_ : "";
}

Fd FileReference::open(int flags) const {
  Fd opened(::open(current_path().c_str(), flags));
  return is_open_at(opened.get()) ? std::move(opened) : Fd();
}

bool FileReference::is_open_at(int fd) const {
  struct stat info {};
  return file_ || (fstat(fd, &info) == 0 && is_same_inode(info, identity_));
}

bool FileReference::has_lost_name() const {
  struct stat locked = identity_;
  if (file_ && fstat(file_.get(), &locked) != 0) return false;
  struct stat named {};
  const bool is_gone = stat(path_.c_str(), &named) != 0 ? errno == ENOENT
                                                        : locked.st_ino != 0 && !is_same_inode(named, locked);
  // A mount or an unmount in our namespace hides the name from us, but not from others.
  return is_gone && ((file_ && locked.st_nlink == 0) || device_above(path_) == directory_device_);
}

}  // namespace klock
