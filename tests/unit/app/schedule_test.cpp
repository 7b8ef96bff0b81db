// SPDX-License-Identifier: MIT
#include "app/each/list/schedule.hpp"

#include "app/each/progress_line.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <random>

namespace klock {
namespace {

Items items_of_letters(std::string_view letters) {
  Items items;
  for (std::size_t i = 0; i < letters.size(); ++i) items.push_back(letters.substr(i, 1));
  return items;
}

std::uint64_t last_choice(std::uint64_t limit) {
  return limit - 1;
}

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
    const Items items = items_of_letters(letters);
    Schedule schedule(items, parallel, patience);
    for (Schedule::Step step{};
         now < Instant(std::chrono::hours(1)) && (step = schedule.next_step(now)).kind != Kind::finish;) {
      if (step.kind == Kind::read_marks)
        schedule.on_marks(std::vector<bool>(schedule.items_to_read().size()), now);
      if (step.kind == Kind::recount)
        schedule.on_recount(std::vector<bool>(schedule.items_to_recount(now).size()), now);
      if (step.kind == Kind::next_pass) schedule.next_pass(now);
      if (step.kind == Kind::wait) wait(schedule, step.until);
      if (step.kind == Kind::inspect) {
        std::vector<ItemState> states;
        for (const auto item : schedule.items_to_inspect())
          states.push_back(state(item[0], now.time_since_epoch()));
        schedule.on_states(states, 1, now);
      }
      if (step.kind == Kind::start) {
        starts += running.emplace(now + std::chrono::seconds(10), schedule.start(last_choice))->second[0] +
                  seconds() + ' ';
        schedule.on_attempted();
      }
    }
    return starts + "end" + seconds() + ": " + progress_text(schedule.counts(), {});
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
  const Items items{"a"};
  Schedule schedule(items, 1, std::nullopt);
  schedule.on_marks({false}, {});
  schedule.on_states({ItemState::running}, 2, {});
  schedule.next_pass({});
  const Instant answered = Instant() + std::chrono::seconds(3);
  schedule.on_states({ItemState::running}, 2, answered);
  EXPECT_EQ(schedule.next_step(answered).kind, Schedule::Step::Kind::wait);
}

// Starts one item after the other, lets each end as `ends` says, and returns their letters.
std::string starts_with_ends(std::optional<std::size_t> calls, const std::vector<ItemEnd>& ends) {
  const Items items = items_of_letters("abcdefghijklmnopqrstuvwxyz");
  Schedule schedule(items, 2, std::nullopt);
  schedule.on_marks(std::vector<bool>(26), {});
  std::string starts;
  for (const ItemEnd end : ends) {
    schedule.on_states(std::vector(schedule.items_to_inspect().size(), ItemState::pending), calls, {});
    const std::string_view item = schedule.start(last_choice);
    schedule.on_attempted();
    schedule.on_end(item, end, {});
    starts += item;
  }
  return starts;
}

TEST(Schedule, AfterALostRaceACallChoosesAmongAllSlotsAndAfterItsOwnItemTriesTheFirst) {
  using enum ItemEnd;
  EXPECT_EQ(starts_with_ends(3, {done, paused, busy, skipped, failed, busy, done, done}), "abcijdle");
}

TEST(Schedule, ACallThatIsAloneOrMayNotCountKeepsTheOrderAfterALostRace) {
  using enum ItemEnd;
  EXPECT_EQ(starts_with_ends(1, {busy, skipped, done}), "abc");
  EXPECT_EQ(starts_with_ends(std::nullopt, {busy, skipped, done}), "abc");
}

TEST(Schedule, AChosenItemThatWasNotTriedReturnsToItsPlace) {
  using enum ItemEnd;
  EXPECT_EQ(starts_with_ends(3, {busy, untried, done, done}), "aggb");
}

TEST(Schedule, TheEndOfTheLastOwnItemEndsALongPauseBetweenTwoPasses) {
  const Items items = items_of_letters("ab");
  Schedule schedule(items, 2, std::nullopt);
  schedule.on_marks({false, false}, {});
  schedule.on_states({ItemState::running, ItemState::pending}, 2, {});
  const std::string_view own = schedule.start(last_choice);
  schedule.on_attempted();
  schedule.put_off_next_pass(Instant() + std::chrono::seconds(10));
  EXPECT_EQ(schedule.next_step({}).kind, Schedule::Step::Kind::wait);
  schedule.on_end(own, ItemEnd::done, {});
  EXPECT_EQ(schedule.next_step({}).kind, Schedule::Step::Kind::next_pass);
}

TEST(Schedule, ACallThatHaltsBeforeItsLastMarkHasNotReadTheMarks) {
  const std::string letters(k_items_per_request + 1, 'a');
  const Items items = items_of_letters(letters);
  Schedule schedule(items, 1, std::nullopt);
  schedule.on_marks(std::vector<bool>(k_items_per_request), {});
  schedule.halt();
  EXPECT_FALSE(schedule.has_read_marks());
  EXPECT_TRUE(Schedule({}, 1, std::nullopt).has_read_marks());
}

// A call in virtual time, whose items end in any way. Other calls hold some items for a while, and do some.
class SeededCall {
 public:
  explicit SeededCall(unsigned seed) : random_(seed) {}

  void follow() {
    using Kind = Schedule::Step::Kind;
    for (int steps = 0; !::testing::Test::HasFailure(); ++steps) {
      ASSERT_LT(steps, 100'000) << "the call does not end";
      const Schedule::Step step = schedule_.next_step(now_);
      if (step.kind == Kind::finish) return check_end();
      if (step.kind == Kind::read_marks) read_marks();
      if (step.kind == Kind::inspect) inspect();
      if (step.kind == Kind::recount)
        schedule_.on_recount(std::vector<bool>(schedule_.items_to_recount(now_).size()), now_);
      if (step.kind == Kind::next_pass) schedule_.next_pass(now_);
      if (step.kind == Kind::start) start();
      if (step.kind == Kind::wait) wait(step.until);
    }
  }

 private:
  bool one_in(unsigned count) { return random_() % count == 0; }
  std::size_t ended_as(ItemEnd end) const {
    return static_cast<std::size_t>(
        std::ranges::count_if(ends_, [=](const auto& one) { return one.second == end; }));
  }
  bool has_most_failures() const { return most_failures_ && ended_as(ItemEnd::failed) >= *most_failures_; }

  // Another call never ends this item, so only a drain ends the wait for it.
  bool is_stuck(std::string_view item) const {
    return drain_at_ != k_never && item.data() == letters_.data();
  }
  bool is_long_after_drain(Instant time) const { return time - std::chrono::seconds(2) > drain_at_; }

  void read_marks() {
    std::vector<bool> marked;
    for (const std::string_view item : schedule_.items_to_read()) {
      marked.push_back(one_in(5));
      if (marked.back()) ends_[item.data()] = ItemEnd::skipped;
    }
    schedule_.on_marks(marked, now_);
  }

  void inspect() {
    std::vector<ItemState> states;
    for (const std::string_view item : schedule_.items_to_inspect()) {
      EXPECT_FALSE(ends_.contains(item.data()));
      states.push_back(is_stuck(item) || one_in(4) ? ItemState::running
                       : one_in(20)                ? ItemState::done
                                                   : ItemState::pending);
      if (states.back() == ItemState::done) ends_[item.data()] = ItemEnd::skipped;
    }
    const bool is_drained = now_ >= drain_at_;
    now_ += Milliseconds(random_() % 300);
    schedule_.on_states(states, one_in(4) ? std::nullopt : std::optional(1 + random_() % 3), now_);
    if (is_drained) schedule_.halt();
  }

  void start() {
    EXPECT_FALSE(has_most_failures());
    EXPECT_FALSE(is_long_after_drain(now_)) << "a drained call starts an item";
    const std::string_view item = schedule_.start([this](std::uint64_t limit) { return random_() % limit; });
    EXPECT_FALSE(ends_.contains(item.data())) << "an item has a second turn";
    running_.emplace(now_ + Milliseconds(random_() % longest_item_ms_), item);
    EXPECT_LE(running_.size(), parallel_);
    schedule_.on_attempted();
  }

  void wait(Instant until) {
    now_ = std::max(now_, running_.empty() ? until : std::min(until, running_.begin()->first));
    ASSERT_LT(now_, Instant(std::chrono::hours(1))) << "the call waits for nothing";
    EXPECT_FALSE(running_.empty() && is_long_after_drain(now_)) << "a drained call waits for others";
    if (running_.empty() || running_.begin()->first > now_) return;
    using enum ItemEnd;
    constexpr std::array k_ends{done, done, failed, skipped, busy, paused, untried, changed, missing};
    const ItemEnd end = k_ends.at(random_() % k_ends.size());
    const std::string_view item = running_.extract(running_.begin()).mapped();
    if (end != busy && end != untried) ends_[item.data()] = end;
    schedule_.on_end(item, end, now_);
  }

  void check_end() const {
    const std::size_t done = ended_as(ItemEnd::done) + ended_as(ItemEnd::skipped);
    const std::size_t failed = ended_as(ItemEnd::failed);
    EXPECT_TRUE(running_.empty());
    EXPECT_EQ(schedule_.counts(), (ItemCounts{done, 0, failed, letters_.size() - done - failed,
                                              ended_as(ItemEnd::done), failed}));
    EXPECT_EQ(schedule_.has_most_failures(), has_most_failures());
    EXPECT_TRUE(has_most_failures() || patience_ || now_ >= drain_at_ || ends_.size() == letters_.size())
        << "an item has had no turn";
  }

  std::mt19937 random_;
  const std::string letters_ = std::string(random_() % 60, 'x');
  const std::size_t parallel_ = 1 + random_() % 12;
  const std::optional<Duration> patience_ =
      one_in(3) ? std::optional<Duration>(Milliseconds(random_() % 3 * 100)) : std::nullopt;
  const std::optional<std::size_t> most_failures_ =
      one_in(2) ? std::optional<std::size_t>(1 + random_() % 4) : std::nullopt;
  const Instant drain_at_ = one_in(2) ? Instant(Milliseconds(random_() % 10'000)) : k_never;
  const unsigned longest_item_ms_ = one_in(4) ? 10'000 : 1000;
  const Items items_ = items_of_letters(letters_);
  Schedule schedule_{items_, parallel_, patience_, most_failures_};
  Instant now_{};
  std::multimap<Instant, std::string_view> running_;
  std::map<const char*, ItemEnd> ends_;  // of the items that need no further turn in this call
};

TEST(Schedule, HoweverItemsEndEachHasOneTurnNoneStartsAfterTheMostFailuresOrADrainAndTheCountsAreTrue) {
  for (unsigned seed = 0; seed < 3000 && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    SeededCall(seed).follow();
  }
}

TEST(Schedule, AnItemThatHasFailedHereAndHasAMarkNowIsDoneButStillCountsAsAnAttempt) {
  const Items items = items_of_letters("abc");
  Schedule schedule(items, 1, std::nullopt, 1);
  schedule.on_marks({false, false, false}, {});
  schedule.on_states(std::vector(3, ItemState::pending), 1, {});
  const std::string_view item = schedule.start(last_choice);
  schedule.on_attempted();
  schedule.on_end(item, ItemEnd::failed, {});
  ASSERT_EQ(schedule.next_step({}).kind, Schedule::Step::Kind::finish);
  schedule.recount_all();
  ASSERT_EQ(schedule.next_step({}).kind, Schedule::Step::Kind::recount);
  EXPECT_EQ(schedule.items_to_recount({}), items);
  schedule.on_recount({true, false, true}, {});
  EXPECT_EQ(schedule.next_step({}).kind, Schedule::Step::Kind::finish);
  EXPECT_EQ(schedule.counts(), (ItemCounts{.done = 2, .left = 1, .failed_here = 1}));
  EXPECT_TRUE(schedule.has_most_failures());
}

TEST(Schedule, AHaltedCallRecountsWhileItsItemRunsAndAnAbortedCallDoesNot) {
  const Items items = items_of_letters("ab");
  Schedule schedule(items, 1, std::nullopt);
  schedule.on_marks({false, false}, {});
  schedule.on_states(std::vector(2, ItemState::pending), 1, {});
  schedule.start(last_choice);
  const Instant later(std::chrono::seconds(10));
  schedule.halt();
  EXPECT_EQ(schedule.next_step(later).kind, Schedule::Step::Kind::recount);
  schedule.abort();
  EXPECT_EQ(schedule.next_step(later).kind, Schedule::Step::Kind::wait);
  EXPECT_EQ(schedule.next_step(later).until, k_never);
}

TEST(Schedule, ACallThatPollsAllItsOpenItemsNeedsNoRecountUnlessAnItemIsPaused) {
  for (const ItemState second : {ItemState::done, ItemState::paused}) {
    const Items items = items_of_letters("ab");
    Schedule schedule(items, 1, std::nullopt);
    schedule.on_marks({false, false}, {});
    schedule.on_states({ItemState::running, second}, 2, {});
    const Instant later(std::chrono::seconds(9));
    schedule.next_pass(later);
    schedule.on_states({ItemState::running}, 2, later);
    EXPECT_EQ(schedule.next_step(later).kind,
              second == ItemState::done ? Schedule::Step::Kind::wait : Schedule::Step::Kind::recount);
  }
}

TEST(ProgressText, TheTimeToGoIsRoundedUpToSeconds) {
  EXPECT_EQ(progress_text({1009, 4, 1, 86}, Milliseconds(89'001)),
            "1009 done, 4 running, 1 failed, 86 left, about 1m30s");
}

}  // namespace
}  // namespace klock
