// SPDX-License-Identifier: MIT
#include "store/redis/facts/failover.hpp"

#include "config/values/duration.hpp"

#include <algorithm>

namespace klock::redis {
namespace {

// The time that a failover takes once the failure is noticed. The servers agree on the failure, vote, promote
// a replica and announce it, and each step takes about a second.
constexpr Duration k_election = std::chrono::seconds(5);
// The server's number is untrusted, and must neither overflow nor lead to a ttl that klock refuses.
constexpr std::int64_t k_longest_timeout_ms = std::int64_t{100} * 86'400'000;

Duration as_timeout(std::int64_t count_ms) {
  return std::chrono::milliseconds(std::clamp<std::int64_t>(count_ms, 0, k_longest_timeout_ms));
}

Finding failover_after(Duration detection, const std::string& setting, std::int64_t value) {
  const Duration total = std::chrono::ceil<std::chrono::seconds>(detection + k_election);
  return {.subject = "failover",
          .what = "takes up to " + format_duration(total) + " (" + setting + " " + std::to_string(value) +
                  ", and the election)",
          .failover = total};
}

}  // namespace

Finding sentinel_failover(std::int64_t down_after_ms) {
  return failover_after(as_timeout(down_after_ms), "down-after-milliseconds", down_after_ms);
}

Finding cluster_failover(const ServerFacts& facts) {
  const auto timeout_ms = facts.setting_number("cluster-node-timeout");
  if (!timeout_ms) {
    Finding finding = facts.unknown("failover", "CONFIG");
    finding.what = "depends on cluster-node-timeout: " + finding.what;
    return finding;
  }
  // The timeout counts from the next ping, and servers may ping each other only every half timeout.
  return failover_after(as_timeout(*timeout_ms) * 3 / 2, "cluster-node-timeout", *timeout_ms);
}

}  // namespace klock::redis
