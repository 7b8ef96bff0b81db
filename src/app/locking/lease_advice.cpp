// SPDX-License-Identifier: MIT
#include "app/locking/lease_advice.hpp"

#include "config/values/duration.hpp"
#include "lease/lease_times.hpp"

#include <algorithm>

namespace klock {
namespace {

// The shortest outage that the advised ttl must survive. It is enough for a restart of the server, and for a
// failover with the default settings.
constexpr Duration k_usual_outage = std::chrono::seconds(90);

}  // namespace

std::string describe_countdown(const std::string& what, Instant when) {
  const Duration left = std::chrono::floor<std::chrono::milliseconds>(when - BootClock::now());
  return "trying again; if that fails, " + what + " in " + format_duration(std::max(left, Duration::zero()));
}

std::string advise_longer_lease(const Settings& settings, bool has_joined) {
  if (has_joined)
    return "extend the outer hold in time with 'klock renew', or after an outage give both holds a longer "
           "--ttl";
  const Duration ttl = settings.ttl.value;
  // The default kill-after shrinks to fit a short lease, so calculate with the value that it would have under
  // the longer lease.
  const Duration kill_after = std::max<Duration>(settings.kill_after.value, std::chrono::seconds(5));
  const Duration longer = ttl_to_survive(std::max(k_usual_outage, 2 * ttl), kill_after);
  const Duration survived = std::chrono::floor<std::chrono::seconds>(survivable_outage(longer, kill_after));
  return "the lease was " + format_duration(ttl) + ": with --ttl " + format_duration(longer) +
         " a job survives " + format_duration(survived) + " without the store";
}

std::chrono::milliseconds survived_outage(const Settings& settings) {
  const Duration exact = survivable_outage(settings.ttl.value, kill_after_within_lease(settings));
  if (exact < std::chrono::seconds(1)) return std::chrono::floor<std::chrono::milliseconds>(exact);
  return std::chrono::floor<std::chrono::seconds>(exact);
}

}  // namespace klock
