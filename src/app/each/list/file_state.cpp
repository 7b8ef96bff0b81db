// SPDX-License-Identifier: MIT
#include "app/each/list/file_state.hpp"

#include <fcntl.h>
#include <sys/stat.h>

namespace klock {

std::string FileState::version() const {
  const std::string fraction = std::to_string(1'000'000'000 + nanoseconds).substr(1);
  return std::to_string(size) + '@' + std::to_string(seconds) + '.' + fraction;
}

FileState cached_file_state(std::string_view path) {
  const std::string name(path);
  struct stat info {};
  if (stat(name.c_str(), &info) != 0) return {errno};
  return {0, S_ISREG(info.st_mode), info.st_size, info.st_mtim.tv_sec, info.st_mtim.tv_nsec};
}

FileState current_file_state(std::string_view path) {
  const std::string name(path);
  struct statx info {};
  if (statx(AT_FDCWD, name.c_str(), AT_STATX_FORCE_SYNC, STATX_TYPE | STATX_SIZE | STATX_MTIME, &info) == 0)
    return {0, S_ISREG(info.stx_mode), static_cast<std::int64_t>(info.stx_size), info.stx_mtime.tv_sec,
            info.stx_mtime.tv_nsec};
  // Filters of system calls answer with one of these errors, and glibc turns ENOSYS into EINVAL.
  const bool may_be_refused = errno == ENOSYS || errno == EINVAL || errno == EPERM || errno == EACCES;
  return may_be_refused ? cached_file_state(path) : FileState{errno};
}

}  // namespace klock
