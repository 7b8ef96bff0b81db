// SPDX-License-Identifier: MIT
#include "util/files/line_file.hpp"

#include "util/files/file_limit.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>

namespace klock {
namespace {

// Removes the `count` bytes that we have just appended, unless another writer has appended more since.
// Returns whether they were removed.
bool remove_fragment(const Fd& file, off_t count) {
  const off_t end = lseek(file.get(), 0, SEEK_CUR);
  struct stat info {};
  return fstat(file.get(), &info) == 0 && info.st_size == end && ftruncate(file.get(), end - count) == 0;
}

}  // namespace

Fd open_for_lines(const std::string& path, mode_t mode) {
  return Fd(open(path.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK | O_NOCTTY, mode));
}

int append_line(const Fd& file, std::string_view line) {
  const std::string text = std::string(line) + '\n';
  const NoFileLimitSignal quiet;
  const ssize_t put = write(file.get(), text.data(), text.size());
  if (put < 0) return errno;
  if (put == static_cast<ssize_t>(text.size())) return 0;
  if (remove_fragment(file, put)) return ENOSPC;
  [[maybe_unused]] const ssize_t ended = write(file.get(), "\n", 1);
  return ENOSPC;
}

}  // namespace klock
