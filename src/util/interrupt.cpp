// SPDX-License-Identifier: MIT
#include "util/interrupt.hpp"

#include "util/system_calls.hpp"

#include <array>

namespace klock {

Ready wait_ready(int fd, short events, Instant deadline, Interrupt interrupt) {
  for (;;) {
    std::array<pollfd, 2> fds{pollfd{fd, events, 0}, pollfd{interrupt.fd, POLLIN, 0}};
    // The timeout of poll(2) stands still while the machine is suspended. A caller that must notice a
    // suspension checks BootClock afterwards.
    const int ready = poll_or_exit(fds, poll_timeout(deadline));
    if (ready > 0) {
      if (fds[1].revents != 0) return Ready::interrupted;
      return Ready::descriptor;
    }
    if (deadline != k_never && BootClock::now() >= deadline) return Ready::timeout;
  }
}

}  // namespace klock
