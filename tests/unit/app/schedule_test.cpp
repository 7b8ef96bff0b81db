// SPDX-License-Identifier: MIT
#include "app/each/schedule.hpp"

#include "app/each/progress_line.hpp"

#include <gtest/gtest.h>

#include <map>

namespace klock {
namespace {

// Follows a Schedule in virtual time. Each letter is an item that takes ten seconds. Capitals fail.
struct ScheduledCall {
  std::string_view letters;
  std::size_t parallel = 1;
  std::optional<Duration> patience = {};
  std::function<ItemState(char, Duration)> state = [](char, Duration) { return ItemState::pending; };

  std::string starts = {};
  Instant now{};
  std::multimap<Instant, std::string_view> running = {};

  std::string seconds() const { return std::to_string(now.time_since_epoch() / std::chrono::seconds(1)); }

  void wait(Schedule& schedule, Instant until) {
    now = running.empty() ? until : std::min(until, running.begin()->first);
    if (!running.contains(now)) return;
    const std::string_view item = running.extract(running.begin()).mapped();
    schedule.on_end(item, item < "a" ? ItemEnd::failed : ItemEnd::done, now);
  }

  // Returns each start with its second, and then the second of the end and the counts.
  std::string story() {
    using Kind = Schedule::Step::Kind;
    Items items;
    for (std::size_t i = 0; i < letters.size(); ++i) items.push_back(letters.substr(i, 1));
    Schedule schedule(items, parallel, patience);
    for (Schedule::Step step{}; now != k_never && (step = schedule.next_step(now)).kind != Kind::finish;) {
      if (step.kind == Kind::read_marks)
        schedule.on_marks(std::vector<bool>(schedule.items_to_read().size()));
      if (step.kind == Kind::next_pass) schedule.next_pass(now);
      if (step.kind == Kind::wait) wait(schedule, step.until);
      if (step.kind == Kind::inspect) {
        std::vector<ItemState> states;
        for (const auto item : schedule.items_to_inspect())
          states.push_back(state(item[0], now.time_since_epoch()));
        schedule.on_states(states, false, now);
      }
      if (step.kind == Kind::start) {
        starts +=
            running.emplace(now + std::chrono::seconds(10), schedule.start())->second[0] + seconds() + ' ';
        schedule.on_attempted();
      }
    }
    return starts + "end" + seconds() + ": " + progress_text(schedule.counts(), schedule.counts(), {});
  }
};

// Another call runs the item a until that second, and leaves it in the state `then`.
auto a_runs_until(int second, ItemState then) {
  return [=](char item, Duration time) {
    return item != 'a' ? ItemState::pending : time < std::chrono::seconds(second) ? ItemState::running : then;
  };
}

TEST(Schedule, ItemsStartInOrderWithinTheLimitAndAFailureIsNotRepeated) {
  EXPECT_EQ((ScheduledCall{"aBcde", 2}.story()),
            "a0 B0 c10 d10 e20 end30: 4 done, 0 running, 1 failed, 0 left");
  EXPECT_EQ(ScheduledCall{""}.story(), "end0: 0 done, 0 running, 0 failed, 0 left");
}

TEST(Schedule, ABusyItemIsAwaitedAndDoneOnlyIfItHasNoMark) {
  EXPECT_EQ((ScheduledCall{"ab", 1, {}, a_runs_until(60, ItemState::done)}.story()),
            "b0 end60: 2 done, 0 running, 0 failed, 0 left");
  EXPECT_EQ((ScheduledCall{"ab", 2, {}, a_runs_until(5, ItemState::pending)}.story()),
            "b0 a5 end15: 2 done, 0 running, 0 failed, 0 left");
}

TEST(Schedule, TheLimitOfTheWaitCountsFromTheEndOfTheOwnItems) {
  EXPECT_EQ((ScheduledCall{"abc", 1, std::chrono::seconds(5), a_runs_until(60, ItemState::done)}.story()),
            "b0 c10 end25: 2 done, 0 running, 0 failed, 1 left");
}

TEST(Schedule, WithoutPatienceABusyItemIsTriedOnceMoreAfterTheOwnItems) {
  EXPECT_EQ((ScheduledCall{"ab", 2, Duration(), a_runs_until(5, ItemState::pending)}.story()),
            "b0 a10 end20: 2 done, 0 running, 0 failed, 0 left");
  EXPECT_EQ((ScheduledCall{"ab", 2, Duration(), a_runs_until(11, ItemState::pending)}.story()),
            "b0 end10: 1 done, 0 running, 0 failed, 1 left");
}

TEST(Schedule, APausedItemIsLeftWithoutAWait) {
  EXPECT_EQ((ScheduledCall{"ab", 1, {}, a_runs_until(0, ItemState::paused)}.story()),
            "b0 end10: 1 done, 0 running, 0 failed, 1 left");
}

TEST(Schedule, AWaitFollowsEachPassHoweverSlowlyTheStoreAnswers) {
  Schedule schedule({"a"}, 1, std::nullopt);
  schedule.on_marks({false});
  schedule.on_states({ItemState::running}, true, {});
  schedule.next_pass({});
  const Instant answered = Instant() + std::chrono::seconds(3);
  schedule.on_states({ItemState::running}, true, answered);
  EXPECT_EQ(schedule.next_step(answered).kind, Schedule::Step::Kind::wait);
}

TEST(ProgressText, TheEstimateLeavesOutTheItemsThatWereDoneBefore) {
  EXPECT_EQ(progress_text({1009, 4, 1, 86}, {1000, 0, 0, 100}, std::chrono::seconds(10)),
            "1009 done, 4 running, 1 failed, 86 left, about 1m30s");
}

}  // namespace
}  // namespace klock
