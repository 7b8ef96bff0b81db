// SPDX-License-Identifier: MIT
// The schedules of several calls of one batch, in virtual time, around a store that is a round trip away.
#include "app/each/list/schedule.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <random>

namespace klock {
namespace {

struct CrowdPlan {
  std::size_t calls = 1;
  std::size_t parallel = 1;
  Milliseconds longest_item{0};
  bool may_count = true;
};

class Crowd {
 public:
  static constexpr std::size_t k_items = 400;

  Crowd(const CrowdPlan& plan, unsigned seed) : plan_(plan), random_(seed) {
    for (std::size_t i = 0; i < k_items; ++i) items_.emplace_back(&text_[i], 1);
    for (std::size_t i = 0; i < plan.calls; ++i) {
      Call& call = calls_.emplace_back(Schedule(items_, plan.parallel, std::nullopt));
      after(one_way(), [this, &call] { follow(call); });
    }
    while (!events_.empty()) {
      auto event = events_.extract(events_.begin());
      now_ = event.key();
      event.mapped()();
    }
    for (const Call& call : calls_) EXPECT_EQ(call.schedule.counts().done, k_items);
    EXPECT_EQ(starts_.size(), k_items) << "an item has run twice, or not at all";
  }

  double lost_races_per_item() const { return static_cast<double>(lost_races_) / k_items; }
  double seconds() const { return std::chrono::duration<double>(end_.time_since_epoch()).count(); }
  std::size_t random_choices() const { return random_choices_; }
  // By how many places the latest item has started behind its place in the list.
  std::size_t longest_delay() const {
    std::size_t longest = 0;
    for (std::size_t place = 0; place < starts_.size(); ++place)
      longest = std::max(longest, place - std::min(place, starts_[place]));
    return longest;
  }

 private:
  struct Call {
    explicit Call(Schedule own) : schedule(std::move(own)) {}

    Schedule schedule;
    std::vector<std::function<void()>> news;  // from the workers; the dispatcher reads it when it waits
    Items pending;                            // what the last inspection has found, less the later starts
    bool is_waiting = false;
    bool has_lost_race = false;
    bool owes_first = false;
  };

  std::size_t position_of(std::string_view item) const {
    return static_cast<std::size_t>(item.data() - text_.data());
  }
  Duration one_way() { return Milliseconds(45 + random_() % 10); }
  void after(Duration delay, std::function<void()> event) { events_.emplace(now_ + delay, std::move(event)); }

  void wake(Call& call) {
    if (std::exchange(call.is_waiting, false)) follow(call);
  }
  void tell(Call& call, std::function<void()> news) {
    after(one_way(), [this, &call, news = std::move(news)] {
      call.news.push_back(news);
      wake(call);
    });
  }

  // Returns when the call has ended, or waits for something.
  void follow(Call& call) {
    using Kind = Schedule::Step::Kind;
    for (;;) {
      const Schedule::Step step = call.schedule.next_step(now_);
      if (step.kind == Kind::finish) end_ = now_;
      if (step.kind == Kind::finish) return;
      if (step.kind == Kind::inspect) return inspect(call);
      if (step.kind == Kind::read_marks) call.schedule.on_marks(std::vector<bool>(k_items), now_);
      if (step.kind == Kind::recount) return recount(call);
      if (step.kind == Kind::next_pass) call.schedule.next_pass(now_);
      if (step.kind == Kind::start) start(call);
      if (step.kind != Kind::wait) continue;
      if (call.news.empty()) {
        call.is_waiting = true;
        if (step.until != k_never) after(step.until - now_, [this, &call] { wake(call); });
        return;
      }
      for (const auto& news : std::exchange(call.news, {})) news();
    }
  }

  // The locks are read in one round trip, and the marks in another.
  void inspect(Call& call) {
    after(one_way(), [this, &call] {
      std::vector<ItemState> states;
      call.pending.clear();
      for (const std::string_view item : call.schedule.items_to_inspect()) {
        states.push_back(states_[position_of(item)]);
        if (states.back() == ItemState::pending) call.pending.push_back(item);
      }
      after(3 * one_way(), [this, &call, states] {
        call.schedule.on_states(states, plan_.may_count ? std::optional(plan_.calls) : std::nullopt, now_);
        follow(call);
      });
    });
  }

  void recount(Call& call) {
    const Items items = call.schedule.items_to_recount(now_);
    std::vector<bool> marked;
    for (const std::string_view item : items) marked.push_back(states_[position_of(item)] == ItemState::done);
    after(items.empty() ? Duration() : 2 * one_way(), [this, &call, marked] {
      call.schedule.on_recount(marked, now_);
      follow(call);
    });
  }

  void start(Call& call) {
    const std::string_view item = call.schedule.start([this](std::uint64_t limit) {
      ++random_choices_;
      return random_() % limit;
    });
    const auto chosen = std::ranges::find(call.pending, item.data(), &std::string_view::data);
    ASSERT_NE(chosen, call.pending.end());
    const bool has_choice = call.has_lost_race && !call.owes_first;
    EXPECT_LT(static_cast<std::size_t>(chosen - call.pending.begin()),
              has_choice ? plan_.calls * plan_.parallel : 1);
    call.owes_first = false;
    call.pending.erase(chosen);
    after(one_way(), [this, &call, item] { attempt(call, item); });
  }

  void attempt(Call& call, std::string_view item) {
    ItemState& state = states_[position_of(item)];
    if (state != ItemState::pending) {
      ++lost_races_;
      return tell(call, [this, &call, item, was_done = state == ItemState::done] {
        call.has_lost_race = true;
        call.schedule.on_attempted();
        call.schedule.on_end(item, was_done ? ItemEnd::skipped : ItemEnd::busy, now_);
      });
    }
    state = ItemState::running;
    starts_.push_back(position_of(item));
    tell(call, [&call] { call.schedule.on_attempted(); });
    const Milliseconds work(random_() % static_cast<unsigned>(plan_.longest_item.count() + 1));
    after(2 * one_way() + work, [this, &call, &state, item] {
      state = ItemState::done;
      tell(call, [this, &call, item] {
        call.owes_first = true;
        call.schedule.on_end(item, ItemEnd::done, now_);
      });
    });
  }

  const CrowdPlan plan_;
  std::mt19937 random_;
  const std::string text_ = std::string(k_items, 'x');
  Items items_;
  std::vector<ItemState> states_ = std::vector(k_items, ItemState::pending);
  std::deque<Call> calls_;
  std::multimap<Instant, std::function<void()>> events_;
  Instant now_{}, end_{};
  std::vector<std::size_t> starts_;  // positions in the list
  std::size_t lost_races_ = 0, random_choices_ = 0;
};

TEST(SeveralCalls, EachItemIsDoneOnceNearItsPlaceAndAfterFewLostRaces) {
  for (const CrowdPlan plan : {CrowdPlan{2, 1}, CrowdPlan{4, 2}, CrowdPlan{8, 1}, CrowdPlan{20, 1},
                               CrowdPlan{3, 8, Milliseconds(500)}, CrowdPlan{20, 4, Milliseconds(30'000)}})
    for (unsigned seed = 0; seed < 5; ++seed) {
      SCOPED_TRACE(testing::Message() << plan.calls << " calls, -P " << plan.parallel << ", seed " << seed);
      const Crowd crowd(plan, seed);
      EXPECT_LE(crowd.lost_races_per_item(), 2);
      EXPECT_LE(crowd.longest_delay(), 3 * plan.calls * plan.parallel);
    }
}

TEST(SeveralCalls, TwentyCallsAreFourTimesAsFastAsOne) {
  EXPECT_LT(4 * Crowd({20}, 1).seconds(), Crowd({1}, 1).seconds());
}

TEST(SeveralCalls, CallsThatMayNotCountEachOtherKeepTheOrder) {
  const Crowd crowd({.calls = 4, .may_count = false}, 1);
  EXPECT_GT(crowd.lost_races_per_item(), 0);
  EXPECT_EQ(crowd.random_choices(), 0U);
  EXPECT_EQ(crowd.longest_delay(), 0U);
}

}  // namespace
}  // namespace klock
