// SPDX-License-Identifier: MIT
#include "store/local/directory/access.hpp"

#include "util/files/change_owner.hpp"
#include "util/files/umask.hpp"

#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>

namespace klock {

void Access::hand_over(int fd) const {
  if (owner) change_owner(fd, owner->user, owner->group);
}

Access access_in(const std::string& directory) {
  struct stat info {};
  if (stat(directory.c_str(), &info) != 0) return {};
  Access access{(info.st_mode & 0666) | 0600};
  if ((info.st_uid != 0 || info.st_gid != 0) && geteuid() == 0) access.owner = {info.st_uid, info.st_gid};
  return access;
}

mode_t mode_of_directory_in(const std::string& parent) {
  struct stat info {};
  if (stat(parent.c_str(), &info) != 0) return 0700;
  const bool is_groups = (info.st_mode & S_ISGID) != 0 ||
                         (info.st_gid == getegid() && (info.st_mode & S_IWOTH) == 0) ||
                         getxattr(parent.c_str(), "system.posix_acl_default", nullptr, 0) > 0;
  return (info.st_mode & (is_groups ? 0775 : 0755)) | 0700;
}

bool make_directory(const std::string& path, mode_t mode) {
  return without_umask([&] { return mkdir(path.c_str(), mode); }) == 0 || errno == EEXIST;
}

time_t date_after(Duration time) {
  return wall_ms() / 1000 + std::chrono::ceil<std::chrono::seconds>(time).count();
}

// The access time is set a second after the modification time. Otherwise reading the file would reset the
// access time to the present (relatime).
std::array<timespec, 2> times_ahead(time_t time) {
  return {timespec{time + 1, 0}, timespec{time, 0}};
}

bool date_file(int fd, time_t time) {
  if (time > wall_ms() / 1000 && futimens(fd, times_ahead(time).data()) == 0) return true;
  futimens(fd, nullptr);
  return false;
}

bool is_trusted(const struct stat& file) {
  return file.st_uid == 0 || file.st_uid == geteuid();
}

}  // namespace klock
