// SPDX-License-Identifier: MIT
// Derives advice on settings such as --ttl from a group's statistics. advice_for() is declared in
// output/statistics/statistics.hpp.
#include "output/human_time.hpp"
#include "output/statistics/statistics.hpp"

#include <algorithm>
#include <cmath>

namespace klock {
namespace {

constexpr std::uint64_t k_enough_samples = 20;  // fewer samples say nothing about the usual case

// Formats a time as a user would write it in an option, rounded up: "500ms", "45s", "12m", "3h".
std::string as_option(std::uint64_t ms) {
  const auto up = [ms](std::uint64_t unit) { return std::to_string((ms + unit - 1) / unit); };
  if (ms < 1000) return std::to_string(ms) + "ms";
  if (ms < 120'000) return up(1000) + "s";
  if (ms < 7'200'000) return up(60'000) + "m";
  return up(3'600'000) + "h";
}

// Formats a time in the same way as the measured figures that `klock stats` prints above the advice.
std::string as_measured(std::uint64_t ms) {
  return human_duration(Milliseconds(static_cast<std::int64_t>(ms)));
}

std::uint64_t percentile_ms(const Histogram& times, double share) {
  const auto value = times.percentile(share);
  return value ? static_cast<std::uint64_t>(value->count()) : 0;
}

std::string on_lease(const GroupStatistics& group) {
  const std::uint64_t ttl = group.ttl_ms;
  if (ttl == 0) return {};
  const std::uint64_t outage = group.late.max_ms;
  const std::uint64_t lost = group.count(EventKind::lost) + group.count(EventKind::expired);
  // An outage may begin up to a third of the lease after the last renewal. So advise a lease that is three
  // times as long as the longest outage.
  if (outage * 3 > ttl)
    return "the store was unreachable for up to " + as_measured(outage) + " of the " + as_measured(ttl) +
           " lease: --ttl " + as_option(outage * 3) + " would leave a margin";
  if (lost > 0 && ttl < 10'000)
    return std::to_string(lost) + " leases were lost or expired: a lease of " + as_measured(ttl) +
           " leaves little time for a restart of the store; --ttl 15s survives longer outages";
  return {};
}

std::string on_unrenewed(const GroupStatistics& group) {
  if (group.unrenewed.total() < k_enough_samples || group.unrenewed_ttl_ms == 0) return {};
  const std::uint64_t longest = percentile_ms(group.unrenewed, 0.99);
  if (longest * 10 < group.unrenewed_ttl_ms * 9) return {};
  return "leases that nobody renews are held for " + as_measured(longest) + " (p99), and last " +
         as_measured(group.unrenewed_ttl_ms) + ": --ttl " + as_option(longest * 3 / 2) + " or klock renew";
}

std::string on_outliers(const GroupStatistics& group) {
  if (group.held.total() < k_enough_samples) return {};
  const std::uint64_t usual = std::max<std::uint64_t>(percentile_ms(group.held, 0.95), 1000);
  if (group.held.max_ms < usual * 4) return {};
  return "the longest hold took " + as_measured(group.held.max_ms) + ", while 95% took at most " +
         as_measured(usual) + ": --max-hold " + as_option(usual * 2) + " would have stopped the outliers";
}

std::string on_time_outs(const GroupStatistics& group) {
  const std::uint64_t waited =
      group.count(EventKind::timed_out) - std::min(group.refused, group.count(EventKind::timed_out));
  if (waited < k_enough_samples / 4 || waited * 10 < group.attempts()) return {};
  return "one in " + std::to_string(group.attempts() / waited) + " gave up waiting: the usual hold takes " +
         as_measured(std::max<std::uint64_t>(percentile_ms(group.held, 0.95), 1)) +
         " (p95); set --wait to match";
}

}  // namespace

std::vector<std::string> advice_for(const GroupStatistics& group) {
  std::vector<std::string> all{on_lease(group), on_unrenewed(group), on_outliers(group), on_time_outs(group)};
  std::erase_if(all, [](const std::string& text) { return text.empty(); });
  return all;
}

}  // namespace klock
