// SPDX-License-Identifier: MIT
#include "journal/outcome_file.hpp"

#include "util/clock.hpp"
#include "util/fd.hpp"
#include "util/files/change_owner.hpp"
#include "util/files/descriptors.hpp"
#include "util/files/file_limit.hpp"
#include "util/files/may_access.hpp"
#include "util/files/same_inode.hpp"
#include "util/interrupt.hpp"
#include "util/small_file.hpp"

#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <cerrno>
#include <cstdio>
#include <string_view>

namespace klock {
namespace {

Unexpected<Error> cannot_write(const std::string& path, int code) {
  return system_failure("cannot write the outcome file " + path, code);
}

// Writes all of `text`. If a non-blocking pipe is full, waits for its reader for two seconds at most.
Status write_all(int fd, std::string_view text, const std::string& path) {
  const Instant deadline = BootClock::now() + std::chrono::seconds(2);
  const NoFileLimitSignal quiet;
  while (!text.empty()) {
    const ssize_t count = ::write(fd, text.data(), text.size());
    if (count >= 0)
      text.remove_prefix(static_cast<std::size_t>(count));
    else if (errno == EAGAIN && wait_ready(fd, POLLOUT, deadline, {}) != Ready::descriptor)
      return cannot_write(path, ETIMEDOUT);
    else if (errno != EAGAIN && errno != EINTR)
      return cannot_write(path, errno);
  }
  return {};
}

Status write_in_place(const std::string& path, const std::string& text, int flags) {
  const Fd file(::open(path.c_str(), O_WRONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK | flags, 0666));
  if (!file) return cannot_write(path, errno);
  return write_all(file.get(), text, path);
}

// Returns 0666 less the umask. The umask can only be read by setting it, which is safe here: the command has
// ended, and no thread creates files now.
mode_t new_file_mode() {
  const mode_t mask = ::umask(077);
  ::umask(mask);
  return 0666 & ~mask;
}

// Gives `file` the mode and owner of the old file at `path`. Returns false if replacing the old file would
// lose something: its mode, owner, hard links or extended attributes.
bool make_like(const Fd& file, const std::string& path, const struct stat& old) {
  return ::fchmod(file.get(), old.st_mode & 0777) == 0 && old.st_nlink == 1 &&
         ::listxattr(path.c_str(), nullptr, 0) == ::flistxattr(file.get(), nullptr, 0) &&
         ::getxattr(path.c_str(), "system.posix_acl_access", nullptr, 0) <= 0 &&
         change_owner(file.get(), old.st_uid, old.st_gid);
}

Status replace(const std::string& path, const std::string& text, const struct stat* old) {
  std::string temporary = path + ".XXXXXX";
  const Fd file(::mkostemp(temporary.data(), O_CLOEXEC));
  if (file) {
    const bool alike = old ? make_like(file, path, *old) : ::fchmod(file.get(), new_file_mode()) == 0;
    Status written = write_all(file.get(), text, path);
    // If we may not write to the old file (root may have left it in our directory), replace it anyway: a
    // stale outcome would be worse than a new owner.
    const bool closed = !alike && !may_access(path, W_OK);
    if ((alike || closed) && written && ::rename(temporary.c_str(), path.c_str()) == 0) return {};
    ::unlink(temporary.c_str());
    if (!written) return written;
  }
  return write_in_place(path, text, old ? O_TRUNC : O_CREAT | O_EXCL);
}

// Resolves symbolic links, so that the target is replaced and the links survive.
std::string target_of(const std::string& path) {
  char* const resolved = ::realpath(path.c_str(), nullptr);
  if (!resolved) return path;
  std::string target(resolved);
  ::free(resolved);
  return target;
}

// After an empty variable, --outcome-file takes the command as its value. Some file systems show every file
// as executable, so the content counts too.
bool is_program(const std::string& path, const struct stat& status) {
  const std::string start = (status.st_mode & S_IXUSR) != 0 ? read_small_file(path, 4) : "";
  return start.starts_with("#!") || start.starts_with("\177ELF");
}

}  // namespace

Status write_outcome(const std::string& path, const std::string& text) {
  if (const auto descriptor = standard_descriptor(path)) return write_all(*descriptor, text, path);
  struct stat status {};
  if (::stat(path.c_str(), &status) != 0) {
    if (errno != ENOENT) return cannot_write(path, errno);
    const bool is_link = ::lstat(path.c_str(), &status) == 0;
    return is_link ? write_in_place(path, text, O_CREAT | O_TRUNC) : replace(path, text, nullptr);
  }
  if (!S_ISREG(status.st_mode)) return write_in_place(path, text, 0);
  if (path.starts_with("/dev/fd/") || path.starts_with("/proc/")) return write_in_place(path, text, O_APPEND);
  if (is_program(path, status))
    return failure(ErrorKind::system, "the outcome file " + path + " is a program, and is not replaced",
                   "is the variable after --outcome-file empty?");
  return replace(target_of(path), text, &status);
}

EarlierOutcome::EarlierOutcome(std::string path) : path_(std::move(path)) {
  if (::stat(path_.c_str(), &status_) != 0) status_ = {};
}

void EarlierOutcome::clear(std::string_view start) const {
  struct stat now {};
  if (S_ISREG(status_.st_mode) && ::stat(path_.c_str(), &now) == 0 && is_same_inode(now, status_) &&
      now.st_mtim.tv_sec == status_.st_mtim.tv_sec && now.st_mtim.tv_nsec == status_.st_mtim.tv_nsec &&
      read_small_file(path_, start.size()).starts_with(start))
    static_cast<void>(write_outcome(path_, ""));
}

}  // namespace klock
