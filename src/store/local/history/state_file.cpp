// SPDX-License-Identifier: MIT
#include "store/local/history/state_file.hpp"

#include "store/local/directory/lock_directory.hpp"
#include "util/files/umask.hpp"
#include "util/interrupt.hpp"
#include "util/text/shell_word.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include <cerrno>

namespace klock {
namespace {

constexpr int k_shared_flags = O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NOCTTY | O_NONBLOCK;

bool has_room_in(const struct statvfs& facts) {
  constexpr unsigned long k_plenty = 16UL << 20;
  return facts.f_bavail >= facts.f_blocks / 8 || facts.f_bavail * facts.f_frsize >= k_plenty;
}

}  // namespace

StateFile::StateFile(const StateDirectory& directory, const char* name, const char* subject, IsOurs is_ours)
    : is_private_(!directory.is_chosen),
      directory_(directory.path),
      path_(directory_.empty() ? "" : directory_ + "/" + name),
      subject_(subject),
      is_ours_(is_ours) {}

Unexpected<Error> StateFile::write_failure(int code) const {
  auto failed = path_failure((std::string("cannot write the ") + subject_).c_str(), path_, code);
  if (code == ENOSPC || code == EDQUOT) failed.error.kind = ErrorKind::no_room;
  return failed;
}

// Checks that the file is klock's. If `file` is not open, errno must still have the reason.
Result<StateFile::Opened> StateFile::accept(Fd file) const {
  struct stat info {};
  if (!file || fstat(file.get(), &info) != 0) return write_failure(errno);
  // A second hard link to a file with our content may be a backup, and is accepted. But an empty file with a
  // second hard link could be any file.
  const bool ours = S_ISREG(info.st_mode) && (is_private_         ? is_trusted(info)
                                              : info.st_size == 0 ? info.st_nlink <= 1
                                                                  : is_ours_(file, info.st_size));
  if (ours) return Opened{std::move(file), info.st_size};
  return failure(ErrorKind::refused,
                 std::string("cannot write the ") + subject_ + ": " + path_ + " is somebody else's file");
}

Fd StateFile::make(int flags) const {
  if (is_private_ && !make_private_directories(directory_)) return {};
  const Access access = is_private_ ? Access{} : access_in(directory_);
  Fd file(without_umask([&] { return ::open(path_.c_str(), flags | O_CREAT | O_EXCL, access.mode); }));
  if (file) access.hand_over(file.get());
  return file;
}

Result<StateFile::Opened> StateFile::open(int flags) const {
  if (path_.empty()) return no_state_directory();
  // Try without O_CREAT first, as O_CREAT is refused on another user's file in a sticky directory. Repeat,
  // because others may create or remove the file between our two calls.
  for (int tries = 3;; --tries) {
    Fd file(::open(path_.c_str(), k_shared_flags | flags));
    if (!file && errno == ENOENT) file = make(k_shared_flags | flags);
    if (file || errno != EEXIST || tries == 0) return accept(std::move(file));
  }
}

bool StateFile::may_replace(const std::string& path) const {
  Fd file(::open(path.c_str(), k_shared_flags));
  return file ? accept(std::move(file)).has_value() : errno == ENOENT;
}

std::optional<Finding> StateFile::examine() const {
  struct stat info {};
  if (lstat(path_.c_str(), &info) != 0) return std::nullopt;
  if (const auto opened = accept(Fd(::open(path_.c_str(), k_shared_flags))); !opened)
    return Finding{Severity::warning, subject_, opened.error().what,
                   "ask its owner to share it or to move it away, or choose another directory"};
  struct stat directory {};
  if (is_private_ || stat(directory_.c_str(), &directory) != 0 || (info.st_mode & 0066) == 0066)
    return std::nullopt;
  const auto closed = [&](const std::string& whom, const std::string& remedy) {
    return Finding{Severity::warning, subject_, whom + " can take locks here, but cannot write to " + path_,
                   remedy + " " + shell_word(path_)};
  };
  if ((directory.st_mode & S_IWOTH) != 0) return closed("other users", "chmod a+rw");
  const bool of_group = (directory.st_mode & S_IWGRP) != 0;
  if (of_group && (info.st_mode & 0060) != 0060) return closed("the directory's group", "chmod g+rw");
  if (of_group && info.st_gid != directory.st_gid)
    return closed("the directory's group", "chgrp " + std::to_string(directory.st_gid));
  if (!of_group && directory.st_uid != 0 && info.st_uid != directory.st_uid)
    return closed("the directory's owner", "chown " + std::to_string(directory.st_uid));
  return std::nullopt;
}

std::optional<Finding> StateFile::examine_room() const {
  // A missing directory will be made on the file system of its nearest ancestor.
  struct statvfs facts {};
  for (std::string place = directory_ + '/'; statvfs(place.c_str(), &facts) != 0;
       place.resize(place.rfind('/', place.size() - 2) + 1))
    if (errno != ENOENT || place.size() < 2) return std::nullopt;
  if (directory_.empty() || (has_room_in(facts) && (facts.f_files == 0 || facts.f_favail > 0)))
    return std::nullopt;
  return Finding{Severity::warning, subject_,
                 "the file system of " + directory_ +
                     " is nearly or wholly full: results of jobs, the log and marks can be lost",
                 "free some space there"};
}

bool lock_state_file(const Fd& file, int kind) {
  const Instant limit = BootClock::now() + std::chrono::milliseconds(200);
  while (flock(file.get(), kind | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK || BootClock::now() >= limit) return false;
    sleep_until(BootClock::now() + std::chrono::milliseconds(1), {});
  }
  return true;
}

bool has_room(const Fd& file) {
  struct statvfs facts {};
  return fstatvfs(file.get(), &facts) != 0 || has_room_in(facts);
}

}  // namespace klock
