// SPDX-License-Identifier: MIT
#include "lease/lease_times.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr Duration k_longest_renewal_interval = std::chrono::seconds(10);
constexpr Duration k_advised_ttl_step = std::chrono::seconds(30);

Duration drift_allowance(Duration ttl) {
  return ttl / 100 + std::chrono::milliseconds(2);
}

}  // namespace

Instant lease_deadline(Instant sent, Duration ttl) {
  return sent + ttl - drift_allowance(ttl);
}

Instant lease_start(Instant deadline, Duration ttl) {
  return deadline - ttl + drift_allowance(ttl);
}

Duration renewal_interval(Duration ttl) {
  return std::min(ttl / 3, k_longest_renewal_interval);
}

Duration renewal_timeout(Duration ttl) {
  return std::clamp<Duration>(ttl / 6, std::chrono::milliseconds(50), std::chrono::seconds(5));
}

// In the worst case a try is under way when the store comes back. That try sends its first packet again after
// half of its timeout. If the try fails, or the Renewer cuts it short, the next one follows after a pause.
Duration time_to_reconnect(Duration ttl) {
  return renewal_timeout(ttl) / 2 + k_longest_renewal_pause;
}

Duration survivable_outage(Duration ttl, Duration kill_after) {
  const Duration needed = drift_allowance(ttl) + renewal_interval(ttl) + time_to_reconnect(ttl) + kill_after;
  return std::max(ttl - needed, Duration::zero());
}

Duration ttl_to_survive(Duration outage, Duration kill_after) {
  // The search starts below the answer: the lease has to cover at least `outage`, `kill_after` and the drift
  // allowance for both.
  const Duration least = outage + kill_after + drift_allowance(outage + kill_after);
  Duration ttl = (least / k_advised_ttl_step + 1) * k_advised_ttl_step;
  while (survivable_outage(ttl, kill_after) < outage) ttl += k_advised_ttl_step;
  return ttl;
}

}  // namespace klock
