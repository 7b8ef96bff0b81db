// SPDX-License-Identifier: MIT
#include "util/small_file.hpp"

#include "util/fd.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

namespace klock {

std::string read_small_file(const std::string& path, std::size_t limit) {
  return read_all(Fd(open(path.c_str(), O_RDONLY | O_CLOEXEC)).get(), limit);
}

std::string read_all(int fd, std::size_t limit) {
  std::string text;
  if (fd < 0) return text;
  char block[4096];
  while (text.size() < limit) {
    const ssize_t got = read(fd, block, std::min(sizeof block, limit - text.size()));
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) break;
    text.append(block, static_cast<std::size_t>(got));
  }
  return text;
}

}  // namespace klock
