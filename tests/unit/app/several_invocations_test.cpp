// SPDX-License-Identifier: MIT
// The schedules of several invocations of one batch, in virtual time, around a store that is a round trip
// away.
#include "support/simulated_batch.hpp"

#include <gtest/gtest.h>

#include <algorithm>

namespace klock {
namespace {

using test::BatchPlan;
using test::SimulatedBatch;

// By how many places the latest item has started behind its place in the list.
std::size_t longest_delay(const SimulatedBatch& batch) {
  std::size_t longest = 0;
  for (std::size_t place = 0; place < batch.starts.size(); ++place)
    longest = std::max(longest, place - std::min(place, batch.starts[place].item));
  return longest;
}

TEST(SeveralInvocations, EachLongItemIsDoneOnceNearItsPlaceAndAfterFewLostRaces) {
  const Milliseconds far(100), second(1001);
  for (const BatchPlan& plan :
       {BatchPlan{400, 2, {1}, far, second}, BatchPlan{400, 4, {2}, far, second},
        BatchPlan{400, 20, {1}, far, second}, BatchPlan{400, 3, {8}, far, second, 2 * second},
        BatchPlan{400, 20, {4}, far, second, 30 * second}})
    for (unsigned seed = 0; seed < 5; ++seed) {
      SCOPED_TRACE(testing::Message()
                   << plan.invocations << " calls, -P " << plan.limits.parallel << ", seed " << seed);
      const SimulatedBatch batch(plan, seed);
      EXPECT_EQ(batch.starts.size(), plan.items);
      EXPECT_LE(batch.lost_races, 2 * plan.items);
      EXPECT_LE(longest_delay(batch), 3 * plan.invocations * plan.limits.parallel);
    }
}

TEST(SeveralInvocations, TwentyInvocationsFarFromTheStoreAreFifteenTimesAsFastAsOne) {
  const auto seconds_of = [](std::size_t invocations) {
    return SimulatedBatch({2000, invocations, {}, Milliseconds(100), Milliseconds(200)}, 1).seconds();
  };
  EXPECT_LT(15 * seconds_of(20), seconds_of(1));
}

TEST(SeveralInvocations, HostsOfDifferentSpeedsShareTheItemsByTheirSpeed) {
  for (const int ms : {1, 20, 400}) {
    BatchPlan plan{static_cast<std::size_t>(ms == 1 ? 30'000 : 3000), 3, {2}, Milliseconds(2)};
    plan.time_of = [ms](std::size_t invocation, std::size_t) { return Milliseconds(ms << (2 * invocation)); };
    const double ideal = static_cast<double>(plan.items) * ms / 1000 / 2 / (1 + 1.0 / 4 + 1.0 / 16);
    EXPECT_LT(SimulatedBatch(plan, 1).seconds(), 1.15 * ideal) << ms << " ms";
  }
}

TEST(SeveralInvocations, ALongItemKeepsNoItemFromAnotherInvocation) {
  BatchPlan plan{3000, 2, {}, Milliseconds(20), Milliseconds(1)};
  plan.time_of = [](std::size_t, std::size_t item) {
    return item == 700 ? std::optional(std::chrono::seconds(30)) : std::nullopt;
  };
  const SimulatedBatch batch(plan, 1);
  EXPECT_GT(batch.given_back, 0U);
  EXPECT_EQ(batch.done_by(Instant(std::chrono::seconds(8))), plan.items - 1);
}

TEST(SeveralInvocations, InvocationsThatMayNotCountEachOtherKeepTheOrder) {
  const SimulatedBatch batch({.items = 400,
                              .invocations = 4,
                              .round_trip = Milliseconds(100),
                              .shortest = std::chrono::seconds(2),
                              .may_count = false},
                             1);
  EXPECT_GT(batch.lost_races, 0U);
  EXPECT_LE(longest_delay(batch), 1U);
}

}  // namespace
}  // namespace klock
