// SPDX-License-Identifier: MIT
// The boot clock, by which klock measures all leases and deadlines, and the wall clock, which gives
// timestamps.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

struct itimerspec;
struct timespec;

namespace klock {

using Duration = std::chrono::nanoseconds;

// CLOCK_BOOTTIME, which is monotonic and goes on while the machine is suspended. now() gives the host's time,
// without the offset of a time namespace, so that all who share a lock directory agree on it. The first call
// reads that offset from /proc.
struct BootClock {
  using duration = Duration;
  using rep = duration::rep;
  using period = duration::period;
  using time_point = std::chrono::time_point<BootClock>;
  static constexpr bool is_steady = true;
  static time_point now() noexcept;
};

using Instant = BootClock::time_point;
inline constexpr Instant k_never = Instant::max();

// These convert between an Instant and CLOCK_BOOTTIME as the kernel shows it to this process, which includes
// the offset of our time namespace. for_kernel() returns at least 1 ns, and its `when` must not be k_never.
Instant from_kernel(Duration since_boot);
timespec for_kernel(Instant when);

// Many waits for a lock are over within this time. So a waiter puts off whatever only a longer wait needs
// until it has waited this long.
inline constexpr Duration k_short_wait = std::chrono::milliseconds(30);

// The wall clock, in milliseconds since 1970. It can jump, so it is for timestamps and not for timing a
// lease.
std::int64_t wall_ms();
std::int64_t wall_us();  // the same in microseconds

// The processor time that the calling thread has used.
Duration thread_processor_time();

// The deadline for the next of `shares` tries that have to end by `deadline`. The remaining time is split
// evenly, so that a silent server leaves time for the others. Precondition: `shares` is not 0.
Instant share_of(Instant deadline, std::size_t shares);

// The time left until `when`, as a timeout for poll(2): rounded up to whole milliseconds, 0 if `when` has
// passed, and -1 for k_never.
int poll_timeout(Instant when);

// Arms timerfd `fd` (made with CLOCK_BOOTTIME) for the absolute time `when`; k_never disarms it. A failure
// ends in exit_for_call().
void arm_timer(int fd, Instant when);

}  // namespace klock
