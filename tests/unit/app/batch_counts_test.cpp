// SPDX-License-Identifier: MIT
// The counts and the time to go of several invocations of one batch, in virtual time, beside the truth.
#include "support/simulated_batch.hpp"

#include <gtest/gtest.h>

#include <set>

namespace klock {
namespace {

using test::BatchPlan;
using test::SimulatedBatch;

// Checks that no call that is under way misses a mark for longer than `lag`. Returns the number of checks.
std::size_t check_lag(BatchPlan plan, unsigned seed, Duration lag) {
  std::size_t checks = 0;
  plan.each_second = [&](const SimulatedBatch& batch) {
    for (const SimulatedBatch::Invocation& invocation : batch.invocations) {
      if (invocation.has_ended || batch.now < Instant(lag)) continue;
      EXPECT_LE(invocation.schedule->counts().done, batch.marks.size());
      EXPECT_GE(invocation.schedule->counts().done, batch.done_by(batch.now - lag))
          << "at " << boot_ms(batch.now) << " ms";
      ++checks;
    }
  };
  const SimulatedBatch ended(plan, seed);
  return checks;
}

// The first item of the first invocation takes `time`.
auto first_item_hangs(Duration time) {
  return [time, has_hung = false](std::size_t invocation, std::size_t) mutable {
    return invocation == 0 && !std::exchange(has_hung, true) ? std::optional(time) : std::nullopt;
  };
}

TEST(BatchCounts, WithTheSameOrderTheCountsAreNeverTooHighAndAtMostFifteenSecondsBehind) {
  using std::chrono::seconds;
  const Milliseconds half(500), short_time(5), long_time(15);
  const auto hang = first_item_hangs(seconds(90));
  for (const BatchPlan& plan :
       {BatchPlan{2000, 4, {2}, {}, half}, BatchPlan{300, 20, {2}, {}, half, seconds(30)},
        BatchPlan{.items = 3000,
        .invocations = 4,
        .limits = {2},
        .shortest = Milliseconds(10),
        .longest = half,
        .failing_percent = 10},
        BatchPlan{12'000, 4, {1}, {}, short_time, long_time, hang},
        BatchPlan{.items = 6000,
        .invocations = 2,
        .shortest = short_time,
        .longest = long_time,
        .time_of = hang,
        .failing_percent = 50}})
    for (unsigned seed = 0; seed < 3; ++seed) {
      SCOPED_TRACE(testing::Message() << plan.items << " items, seed " << seed);
      EXPECT_GT(check_lag(plan, seed, seconds(15)), 0U);
    }
}

TEST(BatchCounts, WithShuffledListsEachTenSecondsCoverAThousandFurtherItems) {
  const Milliseconds half(500);
  for (const BatchPlan& plan : {BatchPlan{.items = 1000,
                               .invocations = 4,
                               .limits = {2},
                               .shortest = half,
                               .is_shuffled = true,
                               .failing_percent = 5},
                                BatchPlan{.items = 5000,
                                .invocations = 4,
                                .limits = {2},
                                .shortest = half,
                                .longest = 4 * half,
                                .time_of = first_item_hangs(std::chrono::minutes(20)),
                                .is_shuffled = true}})
    for (unsigned seed = 0; seed < 3; ++seed) {
      SCOPED_TRACE(testing::Message() << plan.items << " items, seed " << seed);
      EXPECT_GT(check_lag(plan, seed, std::chrono::seconds(10 * (plan.items / 1000) + 1)), 0U);
    }
}

TEST(BatchCounts, WithFourEqualInvocationsOnEvenItemsTheTimeToGoIsWithinAQuarterFromAThirdOn) {
  for (const auto& [items, ms] : {std::pair{160U, 500}, {2000U, 500}, {200U, 3000}, {160U, 60'000}}) {
    SCOPED_TRACE(testing::Message() << items << " items of " << ms << " ms");
    const double whole_ms = items / 8.0 * ms;
    std::size_t checks = 0;
    BatchPlan plan{items, 4, {2}, {}, Milliseconds(ms)};
    plan.each_second = [&](const SimulatedBatch& batch) {
      const auto now_ms = boot_ms(batch.now);
      const double truth = whole_ms - static_cast<double>(now_ms);
      if (truth > whole_ms * 2 / 3 || truth < std::max(whole_ms / 10, 3000.0)) return;
      for (const SimulatedBatch::Invocation& invocation : batch.invocations) {
        const auto remaining = invocation.schedule->estimate().value_or(Estimate()).remaining_at(now_ms);
        EXPECT_NEAR(static_cast<double>(remaining.value_or(Milliseconds()).count()), truth, truth / 4)
            << now_ms;
        ++checks;
      }
    };
    const SimulatedBatch ended(plan, 1);
    EXPECT_GT(checks, 0U);
  }
}

TEST(Tally, RecountsThatFindNothingTakeTwoRequestsAndCoverTheListInTurn) {
  Tally tally(4500);
  std::set<ItemIndex> asked;
  for (int recount = 0; recount < 4; ++recount) {
    int requests = 0;
    for (tally.begin_recount(k_never); tally.is_recounting(); ++requests) {
      for (const ItemIndex item : tally.items_to_recount()) asked.insert(item);
      tally.on_recount(std::vector<bool>(tally.items_to_recount().size()), {});
    }
    EXPECT_EQ(requests, 2);
  }
  EXPECT_EQ(asked.size(), 4500U);
}

TEST(Tally, ARecountThatKeepsFindingMarksEndsAfterItsTime) {
  Tally tally(9000);
  Instant now{};
  for (tally.begin_recount(Instant(std::chrono::seconds(2))); tally.is_recounting();)
    tally.on_recount(std::vector(k_items_per_request, true), now += std::chrono::seconds(1));
  EXPECT_EQ(tally.count(ItemState::done), 3 * k_items_per_request);
}

// A mark appears every `gap`, `count` times.
void add_marks(Pace& pace, std::size_t& done, Instant& now, int count, Duration gap) {
  for (int i = 0; i < count; ++i) {
    pace.note(++done, now += gap);
    pace.confirm(1);
  }
}

TEST(Pace, TheRateLeavesOutWhatWasDoneBeforeAndWhatIsLongAgo) {
  Pace pace;
  std::size_t done = 1000;
  Instant now{};
  add_marks(pace, done, now, 1, {});
  EXPECT_EQ(pace.estimate(2000), std::nullopt);
  add_marks(pace, done, now, 499, Milliseconds(10));
  EXPECT_EQ(pace.estimate(2000).value().remaining_at(boot_ms(now)), Milliseconds(5000));
  add_marks(pace, done, now, 30, std::chrono::seconds(1));
  EXPECT_EQ(pace.estimate(2000).value().remaining_at(boot_ms(now)), std::chrono::seconds(470));
  EXPECT_EQ(pace.estimate(done), std::nullopt);
}

TEST(Pace, TheEstimateLapsesAfterTenGapsAndAtLeastAMinute) {
  for (const auto& [gap, silence] : {std::pair{1, 60}, {30, 300}}) {
    Pace pace;
    std::size_t done = 0;
    Instant now{};
    add_marks(pace, done, now, 3, std::chrono::seconds(gap));
    const Estimate estimate = pace.estimate(4).value();
    const std::int64_t lapse = boot_ms(now + std::chrono::seconds(silence));
    EXPECT_EQ(estimate.remaining_at(lapse - 1), std::chrono::seconds(1));
    EXPECT_EQ(estimate.remaining_at(lapse), std::nullopt);
  }
}

}  // namespace
}  // namespace klock
