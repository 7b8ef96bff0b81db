// SPDX-License-Identifier: MIT
// Blocking waits that end at a deadline, or early when an interrupt is raised.
#pragma once

#include "util/clock.hpp"

namespace klock {

// A descriptor that becomes readable when a blocking call should give up: a signalfd, or a thread's eventfd.
// Passed by value; it owns nothing. The default never interrupts.
struct Interrupt {
  int fd = -1;
};

enum class Ready { descriptor, interrupted, timeout };

// Blocks until `fd` has one of `events` (poll(2); errors and hang-ups count), the interrupt is raised, or
// `deadline` has passed, whichever is first. An interrupt wins over a ready descriptor. EINTR is retried.
// With `fd` -1 it waits only for the interrupt and the deadline.
Ready wait_ready(int fd, short events, Instant deadline, Interrupt interrupt);

// Blocks until `time`. False: the interrupt was raised first.
inline bool sleep_until(Instant time, Interrupt interrupt) {
  return wait_ready(-1, 0, time, interrupt) != Ready::interrupted;
}

// Whether the interrupt is raised now. Does not block.
inline bool is_raised(Interrupt interrupt) {
  return !sleep_until(Instant{}, interrupt);
}

}  // namespace klock
