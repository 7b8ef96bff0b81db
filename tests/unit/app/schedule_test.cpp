// SPDX-License-Identifier: MIT
#include "app/each/list/schedule.hpp"

#include "app/each/progress_line.hpp"
#include "support/simulated_batch.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>

namespace klock {
namespace {

using test::BatchPlan;
using test::SimulatedBatch;

std::uint64_t last_choice(std::uint64_t limit) {
  return limit - 1;
}

// Takes the locks that the schedule wants, and starts the first item.
ItemIndex take_and_start(Schedule& schedule) {
  schedule.on_taken(std::vector<std::optional<ItemEnd>>(schedule.begin_take(last_choice, {}).size()), {});
  return schedule.start([](ItemIndex) { return true; }).front();
}

// An invocation that is alone. Each letter is an item that takes ten seconds. Capitals fail.
struct ScheduledInvocation {
  std::string_view letters;
  std::size_t parallel = 1;
  std::optional<Duration> patience = {};
  std::function<StoredState(char, Duration)> state = [](char, Duration) { return StoredState::pending; };

  // Returns each start with its second, and then the second of the end and the counts.
  std::string story() const {
    BatchPlan plan{
        letters.size(), 1, {.parallel = parallel, .patience = patience}, {}, std::chrono::seconds(10)};
    plan.state_of = [&](std::size_t item, Instant now) {
      return state(letters[item], now.time_since_epoch());
    };
    for (std::size_t i = 0; i < letters.size(); ++i)
      if (letters[i] < 'a') plan.failing_items.insert(i);
    const SimulatedBatch batch(plan, 1);
    const auto second = [](Instant time) {
      return std::to_string(time.time_since_epoch() / std::chrono::seconds(1));
    };
    std::string text;
    for (const SimulatedBatch::Start& start : batch.starts)
      text += letters[start.item] + second(start.time) + ' ';
    return text + "end" + second(batch.end) + ": " +
           progress_text(batch.invocations.front().schedule->counts(), {});
  }
};

// Another invocation runs the item a until that second, and leaves it in the state `then`.
auto a_runs_until(int second, StoredState then) {
  return [=](char item, Duration time) {
    return item != 'a'                           ? StoredState::pending
           : time < std::chrono::seconds(second) ? StoredState::running
                                                 : then;
  };
}

TEST(Schedule, ItemsStartInOrderWithinTheLimitAndAFailureIsNotRepeated) {
  EXPECT_EQ((ScheduledInvocation{"aBcde", 2}.story()),
            "a0 B0 c10 d10 e20 end30: 4 done, 0 running, 1 failed, 0 left");
  EXPECT_EQ(ScheduledInvocation{""}.story(), "end0: 0 done, 0 running, 0 failed, 0 left");
}

TEST(Schedule, ABusyItemIsAwaitedAndDoneOnlyIfItHasNoMark) {
  EXPECT_EQ((ScheduledInvocation{"ab", 1, {}, a_runs_until(60, StoredState::done)}.story()),
            "b0 end60: 2 done, 0 running, 0 failed, 0 left");
  EXPECT_EQ((ScheduledInvocation{"ab", 2, {}, a_runs_until(5, StoredState::pending)}.story()),
            "b0 a5 end15: 2 done, 0 running, 0 failed, 0 left");
}

TEST(Schedule, TheLimitOfTheWaitCountsFromTheEndOfTheOwnItems) {
  EXPECT_EQ(
      (ScheduledInvocation{"abc", 1, std::chrono::seconds(5), a_runs_until(60, StoredState::done)}.story()),
      "b0 c10 end25: 2 done, 0 running, 0 failed, 1 left");
}

TEST(Schedule, WithoutPatienceABusyItemIsTriedOnceMoreAfterTheOwnItems) {
  EXPECT_EQ((ScheduledInvocation{"ab", 2, Duration(), a_runs_until(5, StoredState::pending)}.story()),
            "b0 a10 end20: 2 done, 0 running, 0 failed, 0 left");
  EXPECT_EQ((ScheduledInvocation{"ab", 2, Duration(), a_runs_until(11, StoredState::pending)}.story()),
            "b0 end10: 1 done, 0 running, 0 failed, 1 left");
}

TEST(Schedule, APausedItemIsLeftWithoutAWait) {
  EXPECT_EQ((ScheduledInvocation{"ab", 1, {}, a_runs_until(0, StoredState::paused)}.story()),
            "b0 end10: 1 done, 0 running, 0 failed, 1 left");
}

TEST(Schedule, AWaitFollowsEachPassHoweverSlowlyTheStoreAnswers) {
  Schedule schedule(1, {});
  schedule.on_marks({false}, {});
  schedule.on_states({StoredState::running}, Crowd{2}, {});
  schedule.next_pass({});
  const Instant answered = Instant() + std::chrono::seconds(3);
  schedule.on_states({StoredState::running}, Crowd{2}, answered);
  EXPECT_EQ(schedule.next_step(answered).kind, Schedule::Step::Kind::wait);
}

// Loses the race for the first item, and returns the letters of the next takes.
std::string takes_after_lost_race(std::optional<Crowd> crowd) {
  Schedule schedule(26, {});
  schedule.on_marks(std::vector<bool>(26), {});
  std::string takes;
  for (int i = 0; i < 4; ++i) {
    schedule.on_states(std::vector(schedule.begin_inspection({}).size(), StoredState::pending), crowd, {});
    takes += static_cast<char>('a' + schedule.begin_take(last_choice, {}).front());
    schedule.on_taken({ItemEnd::skipped}, {});
  }
  return takes;
}

TEST(Schedule, AfterALostRaceEachOfThreeInvocationsPrefersEveryThirdItem) {
  EXPECT_EQ(takes_after_lost_race(Crowd{3, 2}), "acfi");
}

TEST(Schedule, AnInvocationThatIsAloneOrMayNotCountKeepsTheOrderAfterALostRace) {
  EXPECT_EQ(takes_after_lost_race(Crowd()), "abcd");
  EXPECT_EQ(takes_after_lost_race(std::nullopt), "abcd");
}

TEST(Schedule, TheEndOfTheLastOwnItemEndsALongPauseBetweenTwoPasses) {
  Schedule schedule(2, {2});
  schedule.on_marks({false, false}, {});
  schedule.on_states({StoredState::running, StoredState::pending}, Crowd{2}, {});
  const ItemIndex own = take_and_start(schedule);
  schedule.put_off_next_pass(Instant() + std::chrono::seconds(10));
  EXPECT_EQ(schedule.next_step({}).kind, Schedule::Step::Kind::wait);
  schedule.on_command_end({});
  schedule.on_end(own, ItemEnd::done, {});
  EXPECT_EQ(schedule.next_step({}).kind, Schedule::Step::Kind::next_pass);
}

TEST(Schedule, AnInvocationThatHaltsBeforeItsLastMarkHasNotReadTheMarks) {
  Schedule schedule(k_items_per_request + 1, {});
  schedule.on_marks(std::vector<bool>(k_items_per_request), {});
  schedule.halt();
  EXPECT_FALSE(schedule.has_read_marks());
  EXPECT_TRUE(Schedule(0, {}).has_read_marks());
}

BatchPlan seeded_plan(unsigned seed) {
  std::mt19937 random(seed);
  const auto one_of = [&](std::initializer_list<unsigned> values) {
    return values.begin()[random() % values.size()];
  };
  BatchPlan plan{random() % 200, one_of({1, 1, 2, 5}), {one_of({1, 1, 2, 12}), one_of({1, 1, 7})}};
  if (random() % 3 == 0) plan.limits.patience = Milliseconds(one_of({0, 100, 200}));
  if (random() % 3 == 0) plan.limits.most_failures = 1 + random() % 4;
  plan.limits.flushes = random() % 4 != 0;
  plan.round_trip = Milliseconds(one_of({0, 2, 20, 300}));
  plan.longest = Milliseconds(one_of({1, 50, 1000, 10'000}));
  plan.flush_time = Milliseconds(one_of({1, 1, 200, 3000}));
  plan.is_shuffled = random() % 4 == 0;
  plan.may_count = random() % 4 != 0;
  plan.failing_percent = one_of({0, 2, 30});
  plan.unstarted_percent = one_of({0, 10});
  plan.lost_reply_percent = one_of({0, 0, 10});
  if (random() % 3 == 0) {
    plan.outage_from = Instant(Milliseconds(random() % 3000));
    plan.outage_until = plan.outage_from + Milliseconds(random() % 5000);
  }
  if (random() % 3 == 0) plan.drain_at = Instant(Milliseconds(random() % 10'000));
  plan.limits.retries = one_of({0, 0, 1, 4});
  plan.limits.retry_delay = Milliseconds(one_of({0, 30, 1000}));
  plan.limits.delay = Milliseconds(one_of({0, 0, 0, 3, 100, 2500}));
  plan.longest_launch = Milliseconds(one_of({0, 2, 200}));
  return plan;
}

TEST(Schedule, TheRulesOfABatchHoldWithLostRepliesOutagesFailuresAndDrains) {
  for (unsigned seed = 0; seed < 2000 && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    const BatchPlan plan = seeded_plan(seed);
    const SimulatedBatch batch(plan, seed);
    const bool keeps_order = plan.invocations == 1 && !plan.is_shuffled && plan.unstarted_percent == 0;
    EXPECT_TRUE(!keeps_order || std::ranges::is_sorted(batch.starts, {}, &SimulatedBatch::Start::item));
  }
}

TEST(Schedule, ShortItemsRunAtTheirOwnRateHoweverFarTheStoreIs) {
  for (const int ms : {0, 2, 20, 100}) {
    const SimulatedBatch batch({.items = 20'000,
                                .round_trip = Milliseconds(ms),
                                .shortest = Milliseconds(1),
                                .flush_time = Milliseconds(5)},
                               1);
    EXPECT_LT(batch.seconds(), 21 + 0.06 * ms) << ms << " ms away";
    EXPECT_LT(static_cast<double>(batch.flushes.size()), batch.seconds() + 3);
    EXPECT_EQ(batch.given_back, 0U);
  }
}

TEST(Schedule, AnInvocationThatIsAloneReachesItsRateWithinThreeTakes) {
  const SimulatedBatch batch({.items = 2000, .round_trip = Milliseconds(120), .shortest = Milliseconds(1)},
                             1);
  EXPECT_LT(batch.starts.at(200).time - batch.starts.front().time, std::chrono::seconds(1));
}

TEST(Schedule, ASlowFlushDelaysOnlyTheEnd) {
  const SimulatedBatch batch(
      {.items = 600, .shortest = Milliseconds(100), .flush_time = std::chrono::seconds(10)}, 1);
  EXPECT_LT(batch.starts.back().time, Instant(std::chrono::seconds(61)));
}

TEST(Schedule, AnInvocationWhoseItemsTakeLongerThanASecondTakesNoneAhead) {
  const SimulatedBatch batch({50, 1, {3}, Milliseconds(100), Milliseconds(1001), std::chrono::seconds(5)}, 1);
  EXPECT_EQ(batch.given_back, 0U);
  EXPECT_LE(batch.invocations.front().most_held, 2U * 3)
      << "each slot has one item, and one that waits for its mark";
}

TEST(Schedule, WithMaxArgsAllCommandsButTheLastAreFull) {
  const SimulatedBatch batch({1050, 1, {1, 100}, Milliseconds(20), Milliseconds(1)}, 1);
  std::set<Instant> commands;
  for (const SimulatedBatch::Start& start : batch.starts) commands.insert(start.time);
  EXPECT_EQ(commands.size(), 11U);
}

TEST(Schedule, AnItemThatHasFailedHereAndHasAMarkNowIsDoneButStillCountsAsAnAttempt) {
  Schedule schedule(3, {.most_failures = 1});
  schedule.on_marks({false, false, false}, {});
  schedule.on_states(std::vector(3, StoredState::pending), Crowd{1}, {});
  const ItemIndex item = take_and_start(schedule);
  schedule.on_command_end({});
  schedule.on_end(item, ItemEnd::failed, {});
  ASSERT_EQ(schedule.next_step({}).kind, Schedule::Step::Kind::finish);
  schedule.recount_all();
  ASSERT_EQ(schedule.next_step({}).kind, Schedule::Step::Kind::recount);
  EXPECT_EQ(schedule.begin_recount({}), (Items{0, 1, 2}));
  schedule.on_recount({true, false, true}, {});
  EXPECT_EQ(schedule.next_step({}).kind, Schedule::Step::Kind::finish);
  EXPECT_EQ(schedule.counts(), (ItemCounts{.done = 2, .left = 1, .failed_here = 1}));
  EXPECT_TRUE(schedule.has_most_failures());
}

TEST(Schedule, AHaltedInvocationRecountsWhileItsItemRunsAndAnAbortedInvocationDoesNot) {
  Schedule schedule(2, {});
  schedule.on_marks({false, false}, {});
  schedule.on_states(std::vector(2, StoredState::pending), Crowd{1}, {});
  take_and_start(schedule);
  const Instant later(std::chrono::seconds(10));
  schedule.halt();
  EXPECT_EQ(schedule.next_step(later).kind, Schedule::Step::Kind::recount);
  schedule.abort();
  EXPECT_EQ(schedule.next_step(later).kind, Schedule::Step::Kind::wait);
  EXPECT_EQ(schedule.next_step(later).until, k_never);
}

TEST(Schedule, AnInvocationThatPollsAllItsOpenItemsNeedsNoRecountUnlessAnItemIsPaused) {
  for (const StoredState second : {StoredState::done, StoredState::paused}) {
    Schedule schedule(2, {});
    schedule.on_marks({false, false}, {});
    schedule.on_states({StoredState::running, second}, Crowd{2}, {});
    const Instant later(std::chrono::seconds(9));
    schedule.next_pass(later);
    schedule.on_states({StoredState::running}, Crowd{2}, later);
    EXPECT_EQ(schedule.next_step(later).kind,
              second == StoredState::done ? Schedule::Step::Kind::wait : Schedule::Step::Kind::recount);
  }
}

TEST(ProgressText, TheTimeToGoIsRoundedUpToSeconds) {
  EXPECT_EQ(progress_text({1009, 4, 1, 86}, Milliseconds(89'001)),
            "1009 done, 4 running, 1 failed, 86 left, about 1m30s");
}

}  // namespace
}  // namespace klock
