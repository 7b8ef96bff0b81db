// SPDX-License-Identifier: MIT
#include "app/each/list/schedule.hpp"

#include <gtest/gtest.h>

namespace klock {
namespace {

constexpr Instant k_begin_of_parts = Instant() + std::chrono::hours(1);

std::uint64_t choose_first(std::uint64_t) {
  return 0;
}

TEST(Passes, AnItemThatAnotherInvocationRunsComesInTheNextPass) {
  using enum StoredState;
  Tally tally(3);
  Passes passes({});
  for (const ItemIndex item : {0U, 1U, 2U}) passes.add(item);
  EXPECT_EQ(passes.begin_inspection(), (Items{0, 1, 2}));
  passes.on_states(std::array{running, done, pending}, Crowd{2, 0}, 0, tally, k_begin_of_parts);
  EXPECT_EQ(passes.begin_take(3, 0, choose_first, tally), Items{2});
  EXPECT_FALSE(passes.has_items());
  ASSERT_TRUE(passes.needs_further_pass());
  passes.begin_next(true, k_begin_of_parts);
  EXPECT_FALSE(passes.can_take(k_begin_of_parts));
  EXPECT_EQ(passes.begin_inspection(), Items{0});
}

TEST(Starts, TooFewItemsForACommandWaitOnlyWhileMoreMayCome) {
  Starts starts({.max_args = 3});
  starts.add_ready(7, k_begin_of_parts);
  EXPECT_FALSE(starts.can_start(true, k_begin_of_parts));
  EXPECT_TRUE(starts.can_start(false, k_begin_of_parts));
  const Instant end_of_wait = starts.next_change(k_begin_of_parts);
  EXPECT_LT(end_of_wait, starts.stale_at());
  EXPECT_TRUE(starts.can_start(true, end_of_wait));
}

TEST(Flushes, AMarkIsOverdueTwoSecondsAfterItsFlushHoweverLongThatTook) {
  Flushes flushes({});
  flushes.on_success(0, k_begin_of_parts);
  flushes.begin(k_begin_of_parts);
  const Instant flushed = k_begin_of_parts + std::chrono::minutes(1);
  EXPECT_FALSE(flushes.holds_starts_back(flushed));
  flushes.on_flushed(flushed);
  EXPECT_FALSE(flushes.holds_starts_back(flushed + std::chrono::seconds(1)));
  EXPECT_TRUE(flushes.holds_starts_back(flushed + std::chrono::seconds(2)));
}

TEST(Progress, AFailedItemThatAnotherInvocationHasDoneStillCountsAsFailedHere) {
  Progress progress(2, {});
  progress.on_all_marks_read(k_begin_of_parts);
  progress.on_end(0, ItemEnd::failed, std::nullopt, k_begin_of_parts);
  const Instant due = progress.next_recount();
  EXPECT_EQ(progress.begin_recount(due), (Items{0, 1}));
  progress.on_recount({true, false}, due);
  EXPECT_EQ(progress.counts(), (ItemCounts{.done = 1, .left = 1, .failed_here = 1}));
}

}  // namespace
}  // namespace klock
