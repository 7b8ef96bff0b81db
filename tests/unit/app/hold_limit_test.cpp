// SPDX-License-Identifier: MIT
#include "app/each/list/link_rate.hpp"
#include "support/simulated_batch.hpp"

#include <gtest/gtest.h>

namespace klock {
namespace {

constexpr std::uint64_t k_debian_run_lock = std::uint64_t{5} << 20;

test::BatchPlan plan_of_quick_items(std::size_t items, std::size_t parallel, std::size_t max_args,
                                    Duration flush_time) {
  test::BatchPlan plan{items, 1, {parallel, max_args}, Milliseconds(1), Milliseconds(2)};
  plan.flush_time = flush_time;
  return plan;
}

TEST(HoldLimit, ASlowFlushLeavesHalfOfDebiansLockDirectoryFree) {
  for (const std::size_t max_args : {1U, 100U, 1000U}) {
    test::BatchPlan plan = plan_of_quick_items(4000, 4, max_args, std::chrono::seconds(2));
    plan.directory_bytes = k_debian_run_lock;
    const test::SimulatedBatch batch(plan, 1);
    EXPECT_EQ(batch.marks.size(), 4000U);
    EXPECT_LE(batch.most_locks, 640U) << max_args;
    EXPECT_GE(batch.most_locks, 600U) << max_args;
  }
}

TEST(HoldLimit, TwentyInvocationsTogetherLeaveAThirdOfTheDirectoryFree) {
  test::BatchPlan plan = plan_of_quick_items(20'000, 2, 500, std::chrono::seconds(2));
  plan.invocations = 20;
  plan.directory_bytes = k_debian_run_lock;
  const test::SimulatedBatch batch(plan, 1);
  EXPECT_EQ(batch.marks.size(), 20'000U);
  EXPECT_LE(batch.most_locks, 850U);
}

TEST(HoldLimit, InADirectoryWithLittleRoomEachWorkerHasOneLockAlsoIfItemsFail) {
  for (const std::size_t max_args : {1U, 100U}) {
    test::BatchPlan plan = plan_of_quick_items(300, 3, max_args, Milliseconds(50));
    plan.directory_bytes = HoldLimit::k_reserved_bytes - 1;
    plan.failing_percent = 30;
    const test::SimulatedBatch batch(plan, 1);
    EXPECT_EQ(batch.starts.size(), 300U);
    EXPECT_EQ(batch.most_locks, 3U);
  }
}

TEST(HoldLimit, AWorkerWithoutRoomDoesNotWaitForTheNextRegularFlush) {
  test::BatchPlan plan = plan_of_quick_items(101, 2, 1, Milliseconds(5));
  plan.directory_bytes = HoldLimit::k_reserved_bytes - 1;
  plan.time_of = [](std::size_t, std::size_t item) {
    return item == 0 ? std::optional<Duration>(std::chrono::minutes(5)) : std::nullopt;
  };
  EXPECT_EQ(test::SimulatedBatch(plan, 1).done_by(Instant(std::chrono::seconds(2))), 100U);
}

TEST(HoldLimit, ACommandGetsAllItsItemsFromSeveralSmallTakes) {
  test::BatchPlan plan = plan_of_quick_items(5000, 1, 500, Milliseconds(5));
  plan.directory_bytes = k_debian_run_lock;
  const test::SimulatedBatch batch(plan, 1);
  EXPECT_EQ(batch.launches.size(), 10U);
  EXPECT_GT(batch.takes, 100U);
}

TEST(HoldLimit, ACommandStartsWithFewerItemsBeforeSlowTakesWouldCostItTheFirst) {
  test::BatchPlan plan = plan_of_quick_items(2000, 1, 500, Milliseconds(5));
  plan.directory_bytes = k_debian_run_lock;
  plan.round_trip = Milliseconds(300);
  const test::SimulatedBatch batch(plan, 1);
  EXPECT_EQ(batch.marks.size(), 2000U);
  EXPECT_EQ(batch.given_back, 0U);
}

TEST(HoldLimit, FourThousandRunningItemsNeedNoFurtherLocksAndMakeWholeCommands) {
  const test::SimulatedBatch batch(plan_of_quick_items(50'000, 4, 1000, std::chrono::seconds(20)), 1);
  EXPECT_EQ(batch.most_locks, 4000U);
  EXPECT_EQ(batch.launches.size(), 50U);
}

TEST(HoldLimit, CommandsThatNeedMoreLocksStillRunAtOnce) {
  test::BatchPlan plan = plan_of_quick_items(8000, 8, 1000, Milliseconds(5));
  plan.shortest = plan.longest = std::chrono::seconds(10);
  EXPECT_LT(test::SimulatedBatch(plan, 1).seconds(), 11);
}

// A lease of 12 s is renewed every 4 s, and so has a second for one request about each lock.
LinkRate rate_after(std::initializer_list<std::pair<std::size_t, int>> locks_and_ms) {
  LinkRate rate(std::chrono::seconds(12));
  for (const auto& [locks, ms] : locks_and_ms) rate.note(LinkRate::Kind::write, locks, Milliseconds(ms));
  return rate;
}

TEST(LinkRate, FiveHundredLocksShareOneLatency) {
  EXPECT_EQ(rate_after({}).renewable_locks(), SIZE_MAX);
  EXPECT_EQ(rate_after({{1, 300}, {2, 300}}).renewable_locks(), 1667U);
  EXPECT_EQ(rate_after({{1, 300}, {99, 400}}).renewable_locks(), 625U);
  EXPECT_EQ(rate_after({{100, 400}}).renewable_locks(), 250U) << "the latency is not known";
}

TEST(LinkRate, AServerWhoseWritesAloneAreSlowStillGetsLargeRequests) {
  LinkRate rate = rate_after({{1, 1200}});
  for (int i = 0; i < 30; ++i) {
    rate.note(LinkRate::Kind::read, 1, Milliseconds(1));
    rate.note(LinkRate::Kind::write, rate.renewable_locks(), Milliseconds(1200));
  }
  EXPECT_GT(rate.renewable_locks(), 400U);
}

TEST(LinkRate, ItFollowsALinkThatBecomesNarrowAndRecoversFromAStall) {
  LinkRate rate = rate_after({{1, 0}, {10'000, 1000}});
  for (int i = 0; i < 5; ++i) rate.note(LinkRate::Kind::write, 500, Milliseconds(2000));
  EXPECT_LT(rate.renewable_locks(), 300U);
  rate.note(LinkRate::Kind::write, 20, std::chrono::hours(1));
  EXPECT_EQ(rate.renewable_locks(), RequestSize::k_few);
  for (int i = 0; i < 30; ++i) rate.note(LinkRate::Kind::write, rate.renewable_locks() / 3, Milliseconds(1));
  EXPECT_GT(rate.renewable_locks(), HoldLimit::k_usual_locks);
}

}  // namespace
}  // namespace klock
