// SPDX-License-Identifier: MIT
#include "flock/descriptor_turn.hpp"

#include "util/backoff.hpp"
#include "util/files/abstract_socket.hpp"
#include "util/interrupt.hpp"

#include <sys/socket.h>
#include <sys/stat.h>

#include <cerrno>

namespace klock {

Fd await_descriptor_turn(int fd) {
  struct stat file {};
  if (fstat(fd, &file) != 0) return {};
  const std::string address = "klock-turn/" + std::to_string(file.st_dev) + ":" + std::to_string(file.st_ino);
  const Instant limit = BootClock::now() + std::chrono::seconds(2);
  for (Backoff pauses(std::chrono::microseconds(200), std::chrono::milliseconds(20));;) {
    Fd turn = bind_abstract(address, SOCK_STREAM);
    if (turn || errno != EADDRINUSE || BootClock::now() >= limit) return turn;
    sleep_until(BootClock::now() + pauses.next(), {});
  }
}

}  // namespace klock
