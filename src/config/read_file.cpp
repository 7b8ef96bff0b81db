// SPDX-License-Identifier: MIT
#include "config/read_file.hpp"

#include "util/clock.hpp"
#include "util/fd.hpp"
#include "util/interrupt.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstddef>
#include <map>

namespace klock {
namespace {

tl::expected<std::string, int> read_to_end(const Fd& file) {
  constexpr std::size_t k_most = 1 << 20;
  const Instant deadline = BootClock::now() + std::chrono::seconds(5);
  std::string text;
  std::array<char, 4096> part;
  for (;;) {
    const ssize_t count = ::read(file.get(), part.data(), part.size());
    if (count == 0) return text;
    if (count > 0) {
      text.append(part.data(), static_cast<std::size_t>(count));
      if (text.size() > k_most) return tl::unexpected<int>(EFBIG);
    } else if (errno == EAGAIN) {
      if (wait_ready(file.get(), POLLIN, deadline, {}) != Ready::descriptor)
        return tl::unexpected<int>(ETIMEDOUT);
    } else if (errno != EINTR) {
      return tl::unexpected<int>(errno);
    }
  }
}

}  // namespace

tl::expected<std::string, int> read_config_text(const std::string& path) {
  // Not to hang in open() on a pipe that nobody writes to.
  const Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY));
  if (!file) return tl::unexpected<int>(errno);
  auto text = read_to_end(file);
  struct stat status {};
  if (!text || ::fstat(file.get(), &status) != 0 || !S_ISFIFO(status.st_mode)) return text;
  static std::map<std::pair<std::string, ino_t>, std::string> of_pipes;
  std::string& last = of_pipes[{path, status.st_ino}];
  if (!text->empty()) last = *text;
  return last;
}

}  // namespace klock
