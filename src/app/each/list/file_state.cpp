// SPDX-License-Identifier: MIT
#include "app/each/list/file_state.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>

namespace klock {

std::string FileState::version() const {
  const std::string fraction = std::to_string(1'000'000'000 + nanoseconds).substr(1);
  return std::to_string(size) + '@' + std::to_string(seconds) + '.' + fraction;
}

std::string note_of_file(const FileState& before, const FileState& after) {
  if (!before.is_regular) return {};
  return before.version() + ' ' +
         (after.is_regular     ? std::to_string(after.size)
          : after.is_missing() ? "gone"
                               : "");
}

bool is_version_in_note(std::string_view note, const FileState& file) {
  return file.is_regular ? note.starts_with(file.version() + ' ')
                         : file.is_missing() && note.ends_with(" gone");
}

bool is_other_file(std::string_view note, const FileState& file) {
  const std::string_view after = note.substr(note.find(' ') + 1);
  return file.is_regular && !after.empty() && after != std::to_string(file.size);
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
