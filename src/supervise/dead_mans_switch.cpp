// SPDX-License-Identifier: MIT
// The switch is a socket pair to which nobody writes. When one end is closed for the last time, the other end
// becomes ready, and signals its owner (O_ASYNC). Both ends have the owner, as either may be closed first.
#include "supervise/dead_mans_switch.hpp"

#include <fcntl.h>
#include <sys/socket.h>

#include <csignal>

namespace klock {
namespace {

// Under a lower limit on descriptors, the lock itself needs all of them.
constexpr int k_lowest_switch_fd = 32;

}  // namespace

DeadMansSwitch::DeadMansSwitch() {
  std::array<int, 2> made{};
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, made.data()) != 0) return;
  for (std::size_t i = 0; i < made.size(); ++i)
    ends_[i].reset(fcntl(Fd(made[i]).get(), F_DUPFD_CLOEXEC, k_lowest_switch_fd));
}

void DeadMansSwitch::arm(pid_t target) const {
  for (const int end : fds())
    if (fcntl(end, F_SETSIG, SIGKILL) == 0 && fcntl(end, F_SETOWN, target) == 0) fcntl(end, F_SETFL, O_ASYNC);
}

void DeadMansSwitch::disarm() const {
  for (const int end : fds()) fcntl(end, F_SETOWN, 0);
}

}  // namespace klock
