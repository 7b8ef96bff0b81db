// SPDX-License-Identifier: MIT
#include "supervise/stop_margins.hpp"

#include "config/settings.hpp"
#include "lease/lease_times.hpp"

#include <gtest/gtest.h>

#include <cmath>
#include <functional>
#include <random>

namespace klock {
namespace {

using namespace std::chrono_literals;

// Calls `check` with seeded leases from the shortest to a week, each with a kill-after that fits the lease.
void for_seeded_leases(const std::function<void(Duration ttl, Duration kill_after)>& check) {
  std::mt19937_64 chance(1);
  const auto scaled = [&](Duration base, double lowest_power, double highest_power) {
    const double factor = std::pow(10.0, std::uniform_real_distribution(lowest_power, highest_power)(chance));
    return std::chrono::floor<Duration>(base * factor);
  };
  for (int round = 0; round < 2000 && !testing::Test::HasFailure(); ++round) {
    const Duration ttl = round == 0 ? k_shortest_ttl : scaled(k_shortest_ttl, 0, 6.5);
    for (const Duration kill_after : {Duration(), scaled(ttl / 3, -4, 0), ttl / 3}) {
      SCOPED_TRACE(testing::Message() << "ttl " << ttl.count() << " ns, kill-after " << kill_after.count());
      check(ttl, kill_after);
    }
  }
}

// The lease was asked for at the time 0, so the store keeps the hold until `ttl` at least.
void expect_kill_within_lease(const StopMargins& margins, Duration ttl) {
  const Instant deadline = lease_deadline(Instant(), ttl);
  EXPECT_LT(deadline, Instant(ttl));
  EXPECT_LE(deadline - margins.kill, deadline - 10ms) << "the processes get no time to die";
  EXPECT_LE(deadline - margins.stop, deadline - margins.kill) << "SIGKILL comes before the stop signal";
  EXPECT_GT(deadline - margins.stop, Instant(renewal_interval(ttl) + renewal_timeout(ttl)))
      << "the stop begins before a renewal has had its time";
}

TEST(StopMargins, ACommandIsKilledBeforeItsLeaseEnds) {
  for_seeded_leases([](Duration ttl, Duration kill_after) {
    const StopMargins margins = margins_of_command(kill_after);
    expect_kill_within_lease(margins, ttl);
    EXPECT_GE(margins.stop, kill_after);
  });
}

TEST(StopMargins, AKeeperKillsBeforeItsLeaseEndsAndBeginsItsStopEarlier) {
  for_seeded_leases([](Duration ttl, Duration kill_after) {
    const StopMargins margins = margins_of_keeper(ttl, kill_after);
    expect_kill_within_lease(margins, ttl);
    EXPECT_GE(margins.stop, kill_after);
    EXPECT_GT(margins.stop, margins.kill);
  });
}

TEST(StopMargins, AKeeperCutsAKillAfterThatIsTooLongForAJoinedLease) {
  for_seeded_leases([](Duration ttl, Duration kill_after) {
    expect_kill_within_lease(margins_of_keeper(ttl, ttl + kill_after), ttl);
  });
}

TEST(StopMargins, WithTheDefaultsBothStopFiveSecondsAndKillHalfASecondBeforeTheDeadline) {
  for (const StopMargins& margins : {margins_of_command(5s), margins_of_keeper(15s, 5s)}) {
    EXPECT_EQ(margins.stop, 5s);
    EXPECT_EQ(margins.kill, 500ms);
  }
}

TEST(StopMargins, WithAShortKillAfterOnlyTheMarginOfACommandShrinks) {
  EXPECT_EQ(margins_of_command(1s).kill, 100ms);
  EXPECT_EQ(margins_of_command(0s).kill, 20ms);
  EXPECT_EQ(margins_of_command(0s).stop, 20ms);
  EXPECT_EQ(margins_of_keeper(15s, 0s).kill, 500ms);
  EXPECT_EQ(margins_of_keeper(15s, 0s).stop, 1s);
}

TEST(StopMargins, OnlyACostlyFirstSignalBringsSigkillForward) {
  EXPECT_EQ(time_to_kill(1ms), 0ms);
  EXPECT_EQ(time_to_kill(12ms), 200ms);
}

}  // namespace
}  // namespace klock
