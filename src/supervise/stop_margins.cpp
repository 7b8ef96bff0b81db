// SPDX-License-Identifier: MIT
#include "supervise/stop_margins.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr Duration k_least_kill_margin = std::chrono::milliseconds(20);
constexpr Duration k_most_kill_margin = std::chrono::milliseconds(500);

}  // namespace

StopMargins margins_of_command(Duration kill_after) {
  const Duration share = std::max(std::min(kill_after / 5, k_usual_kill_margin), kill_after / 10);
  const Duration kill = std::clamp(share, k_least_kill_margin, k_most_kill_margin);
  return {std::max(kill_after, kill), kill};
}

// A keeper has to search for its processes, so its margin does not shrink with `kill_after`. A stop that
// began only at the time for SIGKILL would count as late, and give a trap time beyond the lease.
StopMargins margins_of_keeper(Duration ttl, Duration kill_after) {
  const Duration kill = std::min(ttl / 20, k_most_kill_margin);
  return {std::max(std::min(kill_after, ttl / 3), 2 * kill), kill};
}

// Ending a process costs the kernel many times as much as finding it, and the sender of SIGKILL has to wait
// among the dying.
Duration time_to_kill(Duration first_signal) {
  return 20 * std::max<Duration>(first_signal - std::chrono::milliseconds(2), {});
}

}  // namespace klock
