// SPDX-License-Identifier: MIT
// The part of a LockFile that reads and writes its content and its times.
#include "store/local/directory/lock_directory.hpp"
#include "store/local/lockfile/lock_file.hpp"
#include "util/files/file_limit.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

namespace klock {
namespace {

constexpr time_t k_fresh_margin = 60;  // seconds
constexpr off_t k_borrowed_at = 8160;  // an offset in the file; records.hpp has the layout
constexpr std::string_view k_borrowed = "borrowed by klock";

// Returns 0 or an errno.
int write_with_nul(int fd, off_t offset, std::string_view text) {
  const std::string bytes(text);
  const NoFileLimitSignal quiet;
  ssize_t put = -1;
  do put = pwrite(fd, bytes.c_str(), bytes.size() + 1, offset);
  while (put < 0 && errno == EINTR);
  if (put > static_cast<ssize_t>(bytes.size())) return 0;
  if (put > 0) put = pwrite(fd, "", 1, offset + put - 1);  // makes a partial text end with a NUL too
  return put < 0 ? errno : ENOSPC;
}

}  // namespace

void LockFile::touch() const {
  struct stat info {};
  date_file(fd(), fstat(fd(), &info) == 0 ? info.st_atime - 1 : 0);
}

void LockFile::keep_fresh(Instant until) {
  struct stat info {};
  if (fstat(fd(), &info) != 0) return;
  const time_t now = wall_ms() / 1000;
  const time_t end = date_after(until - BootClock::now());
  // Change the date only when needed, as every change also wakes our own inotify watch.
  const time_t enough = ahead_refused_ ? now - k_fresh_margin : end;
  if (info.st_mtime < enough && end > now)
    ahead_refused_ = !date_file(fd(), std::max(info.st_atime - 1, end + k_fresh_margin));
}

std::string LockFile::read_bytes(off_t offset, std::size_t limit) const {
  std::string bytes(limit, '\0');
  ssize_t got = -1;
  do got = pread(fd(), bytes.data(), limit, offset);
  while (got < 0 && errno == EINTR);
  bytes.resize(got < 0 ? 0 : static_cast<std::size_t>(got));
  return bytes;
}

std::string LockFile::read(off_t offset, std::size_t limit) const {
  std::string text = read_bytes(offset, limit);
  text.resize(std::min(text.size(), text.find('\0')));
  return text;
}

std::optional<off_t> LockFile::next_data(off_t offset) const {
  const off_t found = lseek(fd(), offset, SEEK_DATA);
  if (found >= 0) return found;
  return errno == ENXIO ? std::nullopt : std::optional(offset);
}

Status LockFile::write(off_t offset, std::string_view text) {
  struct stat info {};
  const bool borrows = fstat(fd(), &info) == 0 && info.st_size == 0 && (info.st_mode & S_ISVTX) == 0;
  int code = borrows ? write_with_nul(fd(), k_borrowed_at, k_borrowed) : 0;
  if (code == 0) code = write_with_nul(fd(), offset, text);
  return code == 0 ? Status() : path_failure("cannot write to", path_, code);
}

bool LockFile::is_borrowed() const {
  return read(k_borrowed_at, k_borrowed.size()) == k_borrowed;
}

}  // namespace klock
