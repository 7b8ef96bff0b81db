// SPDX-License-Identifier: MIT
#include "util/clock.hpp"

#include "util/small_file.hpp"
#include "util/system_calls.hpp"
#include "util/text/number.hpp"
#include "util/text/split.hpp"

#include <sys/timerfd.h>
#include <time.h>

#include <algorithm>
#include <limits>

namespace klock {
namespace {

// The line for the boot clock is "boottime SECONDS NANOSECONDS"; Linux 5.6 writes "7" for "boottime".
Duration read_namespace_offset() {
  for (const std::string& line : split_at(read_small_file("/proc/self/timens_offsets", 256), '\n'))
    if (const auto words = split_at(line, ' ');
        words.size() == 3 && (words[0] == "boottime" || words[0] == "7"))
      return std::chrono::seconds(leading_number<std::int64_t>(words[1])) +
             Duration(leading_number<std::int64_t>(words[2]));
  return {};
}

// How far the boot clock of our time namespace is ahead of the host's.
Duration namespace_offset() {
  static const Duration offset = read_namespace_offset();
  return offset;
}

}  // namespace

BootClock::time_point BootClock::now() noexcept {
  timespec ts{};
  clock_gettime(CLOCK_BOOTTIME, &ts);
  return from_kernel(std::chrono::seconds(ts.tv_sec) + Duration(ts.tv_nsec));
}

Instant from_kernel(Duration since_boot) {
  return Instant(since_boot - namespace_offset());
}

timespec for_kernel(Instant when) {
  // An all-zero value would disarm a timer: a time in the past must fire at once instead.
  const auto at = std::max(when.time_since_epoch() + namespace_offset(), Duration(1));
  const auto seconds = std::chrono::floor<std::chrono::seconds>(at);
  return {static_cast<time_t>(seconds.count()), static_cast<long>((at - seconds).count())};
}

std::int64_t wall_ms() {
  return wall_us() / 1000;
}

std::int64_t wall_us() {
  timespec ts{};
  clock_gettime(CLOCK_REALTIME, &ts);
  return std::int64_t{ts.tv_sec} * 1'000'000 + ts.tv_nsec / 1000;
}

Duration thread_processor_time() {
  timespec used{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
  return std::chrono::seconds(used.tv_sec) + Duration(used.tv_nsec);
}

Instant share_of(Instant deadline, std::size_t shares) {
  if (deadline == k_never) return k_never;
  const Instant now = BootClock::now();
  return now + (deadline - now) / static_cast<Duration::rep>(shares);
}

int poll_timeout(Instant when) {
  if (when == k_never) return -1;
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(when - BootClock::now()).count();
  return static_cast<int>(std::clamp<std::int64_t>(left, 0, std::numeric_limits<int>::max()));
}

void arm_timer(int fd, Instant when) {
  itimerspec spec{};
  if (when != k_never) spec.it_value = for_kernel(when);
  if (timerfd_settime(fd, TFD_TIMER_ABSTIME, &spec, nullptr) != 0) exit_for_call("timerfd_settime");
}

}  // namespace klock
