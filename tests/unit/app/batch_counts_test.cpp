// SPDX-License-Identifier: MIT
// The counts and the time to go of several calls of one batch, in virtual time, beside the truth.
#include "app/each/list/schedule.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <numeric>
#include <random>
#include <set>

namespace klock {
namespace {

struct CountedPlan {
  std::size_t items = 0;
  std::size_t calls = 4;
  std::size_t parallel = 2;
  Milliseconds shortest{500}, longest{500};
  bool is_shuffled = false;
  unsigned failing_percent = 0;  // of the attempts, so another call may do the item later
  Duration hang{};               // the first item of the first call takes this long
};

// The store answers at once. Each second, `look` gets the batch.
class CountedBatch {
 public:
  struct Call {
    std::string text;                 // one byte for each item
    Items items;                      // views into `text`
    std::vector<std::size_t> shared;  // for each position, the number by which all calls know that item
    std::optional<Schedule> schedule;
    std::multimap<Instant, std::string_view> running;
    Instant wakes{};
    std::size_t fruitless_requests = 0;  // of a recount that has found nothing so far
    bool has_found = false;
    bool has_ended = false;
  };

  CountedBatch(const CountedPlan& plan, unsigned seed, const std::function<void(const CountedBatch&)>& look)
      : plan_(plan), random_(seed), calls_(plan.calls), states_(plan.items, ItemState::pending) {
    for (Call& call : calls_) begin(call);
    for (Instant next_look{}; !testing::Test::HasFailure();) {
      Call& call = *std::ranges::min_element(calls_, {}, &Call::wakes);
      if (call.has_ended) return;
      for (; next_look < call.wakes; next_look += std::chrono::seconds(1)) {
        now_ = next_look;
        look(*this);
      }
      now_ = call.wakes;
      follow(call);
    }
  }

  const std::vector<Call>& calls() const { return calls_; }
  Instant now() const { return now_; }
  std::size_t done_by(Instant time) const {
    return static_cast<std::size_t>(std::ranges::upper_bound(marks_, time) - marks_.begin());
  }

 private:
  void begin(Call& call) {
    call.text.assign(plan_.items, 'x');
    for (const char& letter : call.text) call.items.emplace_back(&letter, 1);
    call.shared.resize(plan_.items);
    std::iota(call.shared.begin(), call.shared.end(), 0);
    if (plan_.is_shuffled) std::ranges::shuffle(call.shared, random_);
    call.schedule.emplace(call.items, plan_.parallel, std::nullopt);
    call.wakes = Instant(Milliseconds(random_() % 50));
  }

  ItemState& state_of(const Call& call, std::string_view item) {
    return states_[call.shared[static_cast<std::size_t>(item.data() - call.text.data())]];
  }
  std::vector<bool> marks_of(const Call& call, const Items& items) {
    std::vector<bool> marked;
    for (const std::string_view item : items) marked.push_back(state_of(call, item) == ItemState::done);
    return marked;
  }

  void follow(Call& call) {
    using Kind = Schedule::Step::Kind;
    Schedule& schedule = *call.schedule;
    while (!call.running.empty() && call.running.begin()->first <= now_)
      end(call, call.running.extract(call.running.begin()).mapped());
    for (;;) {
      ASSERT_LE(schedule.counts().done, marks_.size());
      const Schedule::Step step = schedule.next_step(now_);
      if (step.kind == Kind::read_marks) schedule.on_marks(marks_of(call, schedule.items_to_read()), now_);
      if (step.kind == Kind::inspect) inspect(call);
      if (step.kind == Kind::start) start(call);
      if (step.kind == Kind::next_pass) schedule.next_pass(now_);
      if (step.kind == Kind::recount) recount(call);
      if (step.kind == Kind::finish && !std::exchange(call.has_ended, true)) {
        schedule.recount_all();
      } else if (step.kind == Kind::finish || step.kind == Kind::wait) {
        call.wakes = std::min(step.until, call.running.empty() ? k_never : call.running.begin()->first);
        if (call.has_ended) {
          EXPECT_EQ(schedule.counts().done, marks_.size());
        }
        return;
      }
    }
  }

  void inspect(Call& call) {
    std::vector<ItemState> states;
    for (const std::string_view item : call.schedule->items_to_inspect())
      states.push_back(state_of(call, item));
    call.schedule->on_states(states, plan_.calls, now_);
  }

  void recount(Call& call) {
    if (!call.schedule->is_recounting()) {
      call.has_found = false;
      call.fruitless_requests = 0;
    }
    const std::vector<bool> marked = marks_of(call, call.schedule->items_to_recount(now_));
    EXPECT_LE(marked.size(), k_items_per_request);
    call.has_found |= std::ranges::count(marked, true) > 0;
    if (!call.has_found && !call.has_ended) {
      EXPECT_LE(++call.fruitless_requests, 2U);
    }
    call.schedule->on_recount(marked, now_);
  }

  void start(Call& call) {
    const std::string_view item =
        call.schedule->start([this](std::uint64_t limit) { return random_() % limit; });
    call.schedule->on_attempted();
    ItemState& state = state_of(call, item);
    if (state != ItemState::pending)
      return call.schedule->on_end(item, state == ItemState::done ? ItemEnd::skipped : ItemEnd::busy, now_);
    state = ItemState::running;
    const auto spread = static_cast<unsigned>((plan_.longest - plan_.shortest).count());
    const bool hangs = plan_.hang > Duration() && &call == calls_.data() && !std::exchange(has_hung_, true);
    call.running.emplace(
        now_ + (hangs ? plan_.hang : plan_.shortest + Milliseconds(random_() % (spread + 1))), item);
  }

  void end(Call& call, std::string_view item) {
    const bool fails = random_() % 100 < plan_.failing_percent;
    state_of(call, item) = fails ? ItemState::pending : ItemState::done;
    if (!fails) marks_.push_back(now_);
    call.schedule->on_end(item, fails ? ItemEnd::failed : ItemEnd::done, now_);
  }

  const CountedPlan plan_;
  std::mt19937 random_;
  std::vector<Call> calls_;
  std::vector<ItemState> states_;
  std::vector<Instant> marks_;  // when each has appeared
  Instant now_{};
  bool has_hung_ = false;
};

// Checks that no call that is under way misses a mark for longer than `lag`. Returns the number of checks.
std::size_t check_lag(const CountedPlan& plan, unsigned seed, Duration lag) {
  std::size_t checks = 0;
  const CountedBatch ended(plan, seed, [&](const CountedBatch& batch) {
    for (const CountedBatch::Call& call : batch.calls()) {
      if (call.has_ended || batch.now() < Instant(lag)) continue;
      EXPECT_GE(call.schedule->counts().done, batch.done_by(batch.now() - lag))
          << "at " << boot_ms(batch.now()) << " ms";
      ++checks;
    }
  });
  return checks;
}

TEST(BatchCounts, WithTheSameOrderTheCountsAreNeverTooHighAndAtMostFifteenSecondsBehind) {
  using std::chrono::seconds;
  for (const CountedPlan& plan :
       {CountedPlan{.items = 2000}, CountedPlan{.items = 300, .calls = 20, .longest = seconds(30)},
        CountedPlan{.items = 3000, .shortest = Milliseconds(10), .failing_percent = 10},
        CountedPlan{.items = 12'000,
        .parallel = 1,
        .shortest = Milliseconds(5),
        .longest = Milliseconds(15),
        .hang = seconds(90)},
        CountedPlan{.items = 6000,
        .calls = 2,
        .parallel = 1,
        .shortest = Milliseconds(5),
        .longest = Milliseconds(15),
        .failing_percent = 50,
        .hang = seconds(90)}})
    for (unsigned seed = 0; seed < 3; ++seed) {
      SCOPED_TRACE(testing::Message() << plan.items << " items, seed " << seed);
      EXPECT_GT(check_lag(plan, seed, seconds(15)), 0U);
    }
}

TEST(BatchCounts, WithShuffledListsEachTenSecondsCoverAThousandFurtherItems) {
  for (const CountedPlan& plan : {CountedPlan{.items = 1000, .is_shuffled = true, .failing_percent = 5},
                                  CountedPlan{.items = 5000,
                                  .longest = Milliseconds(2000),
                                  .is_shuffled = true,
                                  .hang = std::chrono::minutes(20)}})
    for (unsigned seed = 0; seed < 3; ++seed) {
      SCOPED_TRACE(testing::Message() << plan.items << " items, seed " << seed);
      EXPECT_GT(check_lag(plan, seed, std::chrono::seconds(10 * (plan.items / 1000) + 1)), 0U);
    }
}

TEST(BatchCounts, WithFourEqualCallsOnEvenItemsTheTimeToGoIsWithinAQuarterFromAThirdOn) {
  for (const auto& [items, ms] : {std::pair{160U, 500}, {2000U, 500}, {200U, 3000}, {160U, 60'000}}) {
    SCOPED_TRACE(testing::Message() << items << " items of " << ms << " ms");
    const double whole_ms = items / 8.0 * ms;
    std::size_t checks = 0;
    const CountedPlan plan{.items = items, .shortest = Milliseconds(ms), .longest = Milliseconds(ms)};
    const CountedBatch ended(plan, 1, [&](const CountedBatch& batch) {
      const auto now_ms = boot_ms(batch.now());
      const double truth = whole_ms - static_cast<double>(now_ms);
      if (truth > whole_ms * 2 / 3 || truth < std::max(whole_ms / 10, 3000.0)) return;
      for (const CountedBatch::Call& call : batch.calls()) {
        const auto remaining = call.schedule->estimate().value_or(Estimate()).remaining_at(now_ms);
        EXPECT_NEAR(static_cast<double>(remaining.value_or(Milliseconds()).count()), truth, truth / 4)
            << now_ms;
        ++checks;
      }
    });
    EXPECT_GT(checks, 0U);
  }
}

TEST(Tally, RecountsThatFindNothingTakeTwoRequestsAndCoverTheListInTurn) {
  const std::string text(4500, 'x');
  Items items;
  for (const char& letter : text) items.emplace_back(&letter, 1);
  Tally tally(items);
  std::set<const char*> asked;
  for (int recount = 0; recount < 4; ++recount) {
    int requests = 0;
    for (tally.begin_recount(k_never); tally.is_recounting(); ++requests) {
      for (const std::string_view item : tally.items_to_recount()) asked.insert(item.data());
      tally.on_recount(std::vector<bool>(tally.items_to_recount().size()), {});
    }
    EXPECT_EQ(requests, 2);
  }
  EXPECT_EQ(asked.size(), items.size());
}

TEST(Tally, ARecountThatKeepsFindingMarksEndsAfterItsTime) {
  const std::string text(9000, 'x');
  Items items;
  for (const char& letter : text) items.emplace_back(&letter, 1);
  Tally tally(items);
  Instant now{};
  for (tally.begin_recount(Instant(std::chrono::seconds(2))); tally.is_recounting();)
    tally.on_recount(std::vector(k_items_per_request, true), now += std::chrono::seconds(1));
  EXPECT_EQ(tally.count(Tally::State::done), 3 * k_items_per_request);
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
