// SPDX-License-Identifier: MIT
// Retries and the delay. schedule_test.cpp checks their rules with seeded faults.
#include "app/each/list/retries.hpp"

#include "support/simulated_batch.hpp"

#include <gtest/gtest.h>

namespace klock {
namespace {

using test::SimulatedBatch;
using StepKind = Schedule::Step::Kind;

// Its only item has started.
Schedule schedule_with_command(const ScheduleLimits& limits) {
  Schedule schedule(1, limits);
  schedule.on_marks({false}, {});
  schedule.on_states({StoredState::pending}, Crowd(), {});
  schedule.begin_take({}, {});
  schedule.on_taken({std::nullopt}, {});
  schedule.start([](ItemIndex) { return true; });
  schedule.on_launch(true, {});
  return schedule;
}

TEST(Retries, TheWaitDoublesUpToFiveMinutesOrTheFirstWait) {
  const auto seconds_after = [](std::size_t attempts, int first) {
    return Retries::wait_after(attempts, std::chrono::seconds(first)) / std::chrono::seconds(1);
  };
  EXPECT_EQ((std::vector{seconds_after(1, 1), seconds_after(2, 1), seconds_after(9, 1), seconds_after(10, 1),
                         seconds_after(100, 1), seconds_after(3, 3600), seconds_after(100, 0)}),
            (std::vector<Duration::rep>{1, 2, 256, 300, 300, 3600, 0}));
}

TEST(Retries, UpToAQuarterIsAddedToTheWaitAndTheLastAttemptGetsNone) {
  Schedule schedule = schedule_with_command({.retries = 2, .retry_delay = Milliseconds(400)});
  const auto least = [](std::uint64_t) { return 0; };
  const auto most = [](std::uint64_t limit) { return limit - 1; };
  EXPECT_EQ(schedule.plan_retry(0, 1, least, {}), Milliseconds(400));
  EXPECT_EQ(schedule.plan_retry(0, 2, most, {}), Milliseconds(1000));
  EXPECT_EQ(schedule.plan_retry(0, 3, most, {}), std::nullopt);
}

TEST(Retries, ARetryWaitsForAnInspectionAndEndsIfItsItemIsPaused) {
  for (const StoredState state : {StoredState::running, StoredState::paused}) {
    Schedule schedule = schedule_with_command({.retries = 1});
    schedule.plan_retry(0, 1, [](std::uint64_t) { return 0; }, {});
    ASSERT_EQ(schedule.next_step({}).kind, StepKind::inspect);
    EXPECT_EQ(schedule.begin_inspection({}), Items{0});
    schedule.on_states({state}, Crowd(), {});
    EXPECT_EQ(schedule.next_step({}).kind,
              state == StoredState::paused ? StepKind::give_up : StepKind::retry);
  }
}

TEST(Retries, AWaitingItemKeepsItsSlotAndFailsOnce) {
  const SimulatedBatch batch(
      {.items = 2, .limits = {.retries = 3, .retry_delay = std::chrono::seconds(1)}, .failing_items = {0}},
      1);
  EXPECT_EQ(batch.launches.size(), 5U);
  EXPECT_GE(batch.starts.back().time, Instant(std::chrono::seconds(1 + 2 + 4)));
  EXPECT_EQ(batch.invocations.front().schedule->counts().failed_here, 1U);
}

TEST(Retries, ADrainEndsALongWaitForARetryOrForTheDelayWithinASecond) {
  const Duration hour = std::chrono::hours(1);
  for (const ScheduleLimits& limits : {ScheduleLimits{.retries = 1, .retry_delay = hour}, {.delay = hour}}) {
    const SimulatedBatch batch({.items = 2,
                                .limits = limits,
                                .round_trip = Milliseconds(20),
                                .failing_items = {0},
                                .drain_at = Instant(std::chrono::seconds(60))},
                               1);
    EXPECT_EQ(batch.launches.size(), 1U);
    EXPECT_LT(batch.seconds(), 61);
  }
}

TEST(Delay, ItemsStartAtItsRateAndNoLockIsTakenInVain) {
  for (const int delay : {10, 100, 700, 5000})
    for (const int distance : {0, 20}) {
      const SimulatedBatch batch({.items = 200,
                                  .limits = {.parallel = 8, .delay = Milliseconds(delay)},
                                  .round_trip = Milliseconds(distance),
                                  .shortest = Milliseconds(5)},
                                 1);
      EXPECT_LT(batch.seconds(), 1 + 0.2 * delay) << delay << " ms, " << distance << " ms away";
      EXPECT_EQ(batch.given_back, 0U) << delay << " ms, " << distance << " ms away";
    }
}

TEST(Delay, TheEstimateIsRightFromTheFirstMarkOn) {
  std::size_t estimates = 0;
  const auto check = [&](const SimulatedBatch& batch) {
    if (const auto estimate = batch.invocations.front().schedule->estimate()) {
      EXPECT_NEAR(static_cast<double>(estimate->end_ms), 295'000, 6000);
      ++estimates;
    }
  };
  const SimulatedBatch batch({.items = 60,
                              .limits = {.delay = std::chrono::seconds(5)},
                              .shortest = Milliseconds(5),
                              .each_second = check},
                             1);
  EXPECT_GT(estimates, 290U);
}

TEST(Delay, RetriesGetTheirTurnAmongNewItems) {
  const SimulatedBatch batch(
      {.items = 1000,
       .limits = {.parallel = 8, .retries = 10, .retry_delay = Milliseconds(100), .delay = Milliseconds(50)},
       .shortest = Milliseconds(5),
       .failing_percent = 10},
      1);
  EXPECT_EQ(batch.marks.size(), 1000U);
  EXPECT_LT(batch.seconds(), 0.05 * 1.05 * static_cast<double>(batch.launches.size()));
}

}  // namespace
}  // namespace klock
