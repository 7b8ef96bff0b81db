// SPDX-License-Identifier: MIT
#include "lease/lease_times.hpp"

#include <gtest/gtest.h>

namespace klock {
namespace {

using namespace std::chrono_literals;

TEST(LeaseTimes, RenewsAfterAThirdAndAtLeastEveryTenSeconds) {
  EXPECT_EQ(renewal_interval(300ms), 100ms);
  EXPECT_EQ(renewal_interval(15s), 5s);
  EXPECT_EQ(renewal_interval(30s), 10s);
  EXPECT_EQ(renewal_interval(6h), 10s);
}

TEST(LeaseTimes, ALongLeaseIsNearlyAllAvailableForAnOutage) {
  EXPECT_EQ(survivable_outage(15s, 5s), 3098ms);
  EXPECT_EQ(survivable_outage(2min, 5s), 100798ms);
  EXPECT_EQ(survivable_outage(2min, 30s), 75798ms);
  EXPECT_EQ(survivable_outage(200ms, 66ms), 0s);
}

TEST(LeaseTimes, TheAdvisedLeaseIsTheShortestThatSurvives) {
  EXPECT_EQ(ttl_to_survive(90s, 5s), 2min);
  for (const Duration kill_after : {0s, 5s, 60s})
    for (Duration outage = 1s; outage < 100h; outage = outage * 5 / 4) {
      const Duration ttl = ttl_to_survive(outage, kill_after);
      EXPECT_GE(survivable_outage(ttl, kill_after), outage);
      EXPECT_LT(survivable_outage(ttl - 30s, kill_after), outage);
    }
}

}  // namespace
}  // namespace klock
