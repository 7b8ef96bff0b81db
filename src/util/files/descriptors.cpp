// SPDX-License-Identifier: MIT
#include "util/files/descriptors.hpp"

#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstddef>
#include <cstring>
#include <limits>

namespace klock {
namespace {

// Closes the descriptors from `first` to `last`, both included. Returns false if the kernel lacks
// close_range(2), as before Linux 5.9, or denies it to us.
bool close_between(int first, int last) {
  return first > last || close_range(static_cast<unsigned>(first), static_cast<unsigned>(last), 0) == 0;
}

bool is_close_on_exec(int fd) {
  const int flags = fcntl(fd, F_GETFD);
  return flags >= 0 && (flags & FD_CLOEXEC) != 0;
}

// Closes each open descriptor for which `unwanted` is true. Returns false if /proc cannot list the
// descriptors.
template <class Predicate>
bool close_each(Predicate unwanted) {
  const int listing = open("/proc/self/fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (listing < 0) return false;
  // Closing while reading skips nothing: the entries are in order of their numbers.
  alignas(dirent64) std::array<char, 1024> buffer;
  ssize_t size = 0;
  while ((size = getdents64(listing, buffer.data(), buffer.size())) > 0) {
    for (std::size_t at = 0; at < static_cast<std::size_t>(size);) {
      unsigned short length = 0;
      std::memcpy(&length, buffer.data() + at + offsetof(dirent64, d_reclen), sizeof length);
      const char* name = buffer.data() + at + offsetof(dirent64, d_name);
      int fd = -1;
      std::from_chars(name, name + std::strlen(name), fd);
      if (fd >= 0 && fd != listing && unwanted(fd)) close(fd);
      at += length;
    }
  }
  close(listing);
  return size == 0;
}

// Like close_each(), but only for descriptors above 2. Without /proc it tries every possible number.
template <class Predicate>
void close_each_above_standard(Predicate unwanted) {
  if (close_each([&](int fd) { return fd > STDERR_FILENO && unwanted(fd); })) return;
  const auto most = static_cast<int>(sysconf(_SC_OPEN_MAX));
  for (int fd = STDERR_FILENO + 1; fd < most; ++fd)
    if (unwanted(fd)) close(fd);
}

bool is_among(const std::vector<int>& kept, int fd) {
  return std::find(kept.begin(), kept.end(), fd) != kept.end();
}

}  // namespace

Fd above_stdio(Fd fd) {
  if (!fd || fd.get() > STDERR_FILENO) return fd;
  return Fd(fcntl(fd.get(), F_DUPFD_CLOEXEC, STDERR_FILENO + 1));
}

std::optional<int> standard_descriptor(std::string_view path) {
  if (path == "/dev/stdout" || path == "/dev/fd/1" || path == "/proc/self/fd/1") return 1;
  if (path == "/dev/stderr" || path == "/dev/fd/2" || path == "/proc/self/fd/2") return 2;
  return std::nullopt;
}

bool has_no_reader(int fd) {
  struct stat info {};
  pollfd end{fd, 0, 0};
  return fstat(fd, &info) == 0 && (S_ISFIFO(info.st_mode) || S_ISSOCK(info.st_mode)) && poll(&end, 1, 0) == 1;
}

void close_descriptors_of_klock(const std::vector<int>& kept) {
  const auto unwanted = [&](int fd) { return !is_among(kept, fd) && is_close_on_exec(fd); };
  if (close_each(unwanted)) return;
  // Without /proc we cannot list the descriptors, and the limit on their numbers may be a billion.
  constexpr int k_most_tried = 1024;
  std::vector<int> spared = kept;
  for (int fd = STDERR_FILENO + 1; fd < k_most_tried; ++fd)
    if (fcntl(fd, F_GETFD) == 0) spared.push_back(fd);
  close_all_but(spared);
}

void close_descriptors_of_caller() {
  close_each_above_standard([](int fd) { return !is_close_on_exec(fd); });
}

void close_all_but(const std::vector<int>& kept) {
  for (int next = STDERR_FILENO + 1;;) {
    int nearest = std::numeric_limits<int>::max();
    for (const int fd : kept)
      if (fd >= next) nearest = std::min(nearest, fd);
    const bool is_last = nearest == std::numeric_limits<int>::max();
    if (!close_between(next, is_last ? nearest : nearest - 1)) break;
    if (is_last) return;
    next = nearest + 1;
  }
  close_each_above_standard([&](int fd) { return !is_among(kept, fd); });
}

bool redirect_output(int fd) {
  return fd < 0 || (dup2(fd, STDOUT_FILENO) >= 0 && dup2(fd, STDERR_FILENO) >= 0);
}

bool point_stdin_to_nothing() {
  Fd null(open("/dev/null", O_RDONLY | O_CLOEXEC));
  if (null.get() == STDIN_FILENO) return fcntl(null.release(), F_SETFD, 0) == 0;
  return null && dup2(null.get(), STDIN_FILENO) >= 0;
}

void detach_stdio(int harmless) {
  Fd null(open("/dev/null", O_RDWR | O_CLOEXEC));
  const int source = null ? null.get() : harmless;
  for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; ++fd)
    if (fd != source && dup2(source, fd) < 0) close(fd);
  if (null.get() <= STDERR_FILENO) null.release();
}

}  // namespace klock
