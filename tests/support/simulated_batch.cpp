// SPDX-License-Identifier: MIT
#include "support/simulated_batch.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <numeric>

namespace klock::test {

SimulatedBatch::SimulatedBatch(BatchPlan plan, unsigned seed)
    : calls(plan.calls), plan_(std::move(plan)), random_(seed), holders_(plan_.items), marked_(plan_.items) {
  for (std::size_t i = 0; i < calls.size(); ++i) {
    Call& call = calls[i];
    call.index = i;
    call.numbers.resize(plan_.items);
    std::iota(call.numbers.begin(), call.numbers.end(), 0);
    if (plan_.is_shuffled) std::ranges::shuffle(call.numbers, random_);
    call.schedule.emplace(plan_.items, plan_.limits);
    after(Milliseconds(i == 0 ? 0 : random_() % 50), call, [] {});
  }
  for (Instant second{}; !events_.empty() && !::testing::Test::HasFailure();) {
    auto event = events_.extract(events_.begin());
    for (; plan_.each_second && second < event.key(); second += std::chrono::seconds(1)) {
      now = second;
      plan_.each_second(*this);
    }
    now = event.key();
    EXPECT_LT(now, Instant(std::chrono::hours(24))) << "a call does not end";
    event.mapped().second();
    follow(*event.mapped().first);
  }
  for (const Call& call : calls) check_end(call);
}

std::size_t SimulatedBatch::done_by(Instant time) const {
  return static_cast<std::size_t>(std::ranges::upper_bound(marks, time) - marks.begin());
}

Duration SimulatedBatch::one_way() {
  return plan_.round_trip * static_cast<int>(45 + random_() % 10) / 100;
}

void SimulatedBatch::after(Duration delay, Call& call, Event event) {
  events_.emplace(now + delay, std::pair(&call, std::move(event)));
}

void SimulatedBatch::request(Call& call, Event at_store, Event on_answer, Event on_error) {
  after(one_way(), call, [=, this, &call] {
    const bool is_away = now >= plan_.outage_from && now < plan_.outage_until;
    if (!is_away) at_store();
    if (is_away || happens(plan_.lost_reply_percent))
      after(one_way() + Milliseconds(50), call, on_error);
    else
      after(one_way(), call, on_answer);
  });
}

void SimulatedBatch::read(Call& call, Event at_store, Event on_answer) {
  request(call, std::move(at_store), std::move(on_answer), [this, &call] {
    call.schedule->on_failed_request();
    call.schedule->put_off_requests(now + Milliseconds(20));
  });
}

std::size_t SimulatedBatch::number_of(const Call& call, ItemIndex item) {
  return call.numbers[item];
}

StoredState SimulatedBatch::state_of(std::size_t item) const {
  if (marked_[item]) return StoredState::done;
  if (holders_[item] != nullptr) return StoredState::running;
  return plan_.state_of ? plan_.state_of(item, now) : StoredState::pending;
}

void SimulatedBatch::follow(Call& call) {
  using Kind = Schedule::Step::Kind;
  for (int steps = 0; !::testing::Test::HasFailure(); ++steps) {
    ASSERT_LT(steps, 10'000) << "the call spins";
    const Schedule::Step step = call.schedule->next_step(now);
    if (step.kind == Kind::finish && call.held == 0 && !std::exchange(call.has_ended, true)) {
      end = now;
      call.schedule->recount_all();
    } else if (step.kind == Kind::finish || step.kind == Kind::wait) {
      ASSERT_GT(step.until, now) << "the call spins";
      if (step.until != k_never && std::exchange(call.wakes, step.until) != step.until)
        after(step.until - now, call, [] {});
      return;
    } else {
      perform(call, step.kind);
    }
  }
}

void SimulatedBatch::perform(Call& call, Schedule::Step::Kind kind) {
  using Kind = Schedule::Step::Kind;
  Schedule& schedule = *call.schedule;
  if (kind == Kind::read_marks)
    read_marks(call, schedule.begin_reading_marks(),
               [&](const auto& marked) { schedule.on_marks(marked, now); });
  if (kind == Kind::inspect) inspect(call);
  if (kind == Kind::take) take(call);
  if (kind == Kind::start) start(call);
  if (kind == Kind::next_pass) schedule.next_pass(now);
  if (kind == Kind::recount) recount(call);
  if (kind == Kind::give_back)
    for (const ItemIndex item : schedule.give_back()) give_back(call, item);
  if (kind != Kind::flush) return;
  schedule.begin_flush(flushes.emplace_back(now));
  after(plan_.flush_time, call, [this, &call, items = std::exchange(call.unflushed, {})] {
    call.schedule->on_flushed(now);
    for (const ItemIndex item : items) mark(call, item);
  });
}

void SimulatedBatch::read_marks(Call& call, const Items& items,
                                const std::function<void(const std::vector<bool>&)>& then) {
  EXPECT_LE(items.size(), k_items_per_request);
  const auto marked = std::make_shared<std::vector<bool>>();
  read(
      call,
      [=, this, &call] {
        for (const ItemIndex item : items)
          marked->push_back(state_of(number_of(call, item)) == StoredState::done);
      },
      [=] { then(*marked); });
}

void SimulatedBatch::recount(Call& call) {
  const Items items = call.schedule->begin_recount(now);
  if (items.empty()) return call.schedule->on_recount({}, now);
  read_marks(call, items,
             [this, &call](const std::vector<bool>& marked) { call.schedule->on_recount(marked, now); });
}

// The locks are read in one round trip, and the marks in another.
void SimulatedBatch::inspect(Call& call) {
  const Items items = call.schedule->begin_inspection(now);
  const auto states = std::make_shared<std::vector<StoredState>>();
  const auto is_drained = std::make_shared<bool>();
  const auto on_answer = [=, this, &call] {
    const auto is_at_work = [](const Call& one) { return !one.has_ended; };
    const auto own = calls.begin() + static_cast<std::ptrdiff_t>(call.index);
    const Crowd crowd{static_cast<std::size_t>(std::ranges::count_if(calls, is_at_work)),
                      static_cast<std::size_t>(std::count_if(calls.begin(), own, is_at_work))};
    call.schedule->on_states(*states, plan_.may_count ? std::optional(crowd) : std::nullopt, now);
    if (*is_drained) call.schedule->halt();
  };
  read(
      call,
      [=, this, &call] {
        for (const ItemIndex item : items) states->push_back(state_of(number_of(call, item)));
      },
      [=, this, &call] {
        read(
            call, [=, this] { *is_drained = now >= plan_.drain_at; }, on_answer);
      });
}

void SimulatedBatch::take(Call& call) {
  const Items items =
      call.schedule->begin_take([this](std::uint64_t limit) { return random_() % limit; }, now);
  const std::size_t first = plan_.limits.parallel * plan_.limits.max_args;
  EXPECT_LE(items.size(), std::max(first, 2 * (call.most_held + first - plan_.limits.parallel)))
      << "the locks more than double";
  call.most_held = std::max(call.most_held, call.held += items.size());
  EXPECT_LE(call.held, plan_.limits.most_holds);
  ++takes;
  const auto ends = std::make_shared<std::vector<std::optional<ItemEnd>>>();
  const auto at_store = [=, this, &call] {
    for (const ItemIndex item : items) {
      const StoredState state = state_of(number_of(call, item));
      if (state == StoredState::pending) holders_[number_of(call, item)] = &call;
      if (state == StoredState::done || state == StoredState::running) ++lost_races;
      ends->push_back(state == StoredState::pending
                          ? std::nullopt
                          : std::optional(state == StoredState::done      ? ItemEnd::skipped
                                          : state == StoredState::running ? ItemEnd::busy
                                                                          : ItemEnd::paused));
    }
  };
  const auto on_answer = [=, this, &call] {
    for (std::size_t i = 0; i < items.size(); ++i)
      if ((*ends)[i])
        --call.held;
      else
        call.ready[number_of(call, items[i])] = now;
    call.schedule->on_taken(*ends, now);
  };
  request(call, at_store, on_answer, [=, this, &call] {
    call.schedule->on_taken({items.size(), ItemEnd::untried}, now);
    call.schedule->put_off_requests(now + Milliseconds(20));
    for (const ItemIndex item : items) give_back(call, item);
  });
}

void SimulatedBatch::check_start(Call& call, const Items& items) {
  const ScheduleLimits& limits = plan_.limits;
  EXPECT_LE(++call.commands, limits.parallel);
  EXPECT_LE(items.size(), limits.max_args);
  EXPECT_LT(call.failed, limits.most_failures.value_or(SIZE_MAX));
  EXPECT_LE(now - std::chrono::seconds(2) - 4 * plan_.round_trip, plan_.drain_at)
      << "a drained call starts an item";
  for (const auto& [item, since] : call.unmarked) {
    EXPECT_LT(now - std::min(since, now), std::chrono::seconds(2))
        << "an item starts while a flushed one lacks its mark";
    EXPECT_FALSE(limits.most_failures && limits.parallel == 1) << "an item overtakes a mark";
  }
}

void SimulatedBatch::check_locks(Call& call, const Items& items) {
  for (const ItemIndex item : items) {
    const std::size_t number = number_of(call, item);
    EXPECT_TRUE(holders_[number] == &call && !marked_[number])
        << "an item starts without its lock, or is done";
    EXPECT_LT(now - call.ready.at(number), k_longest_wait_for_slot);
    call.ready.erase(number);
  }
}

void SimulatedBatch::start(Call& call) {
  Schedule& schedule = *call.schedule;
  const Items items = schedule.start([](ItemIndex) { return true; });
  check_start(call, items);
  check_locks(call, items);
  if (happens(plan_.unstarted_percent)) {
    const ItemEnd why = happens(50) ? ItemEnd::untried : ItemEnd::changed;
    for (const ItemIndex item : items) {
      schedule.on_end(item, why, now);
      if (why == ItemEnd::changed) call.tried.insert(number_of(call, item));
      why == ItemEnd::untried ? give_back(call, item) : release(call, item, false, [] {});
    }
    --call.commands;
    return schedule.on_command_end(std::nullopt);
  }
  for (const ItemIndex item : items) {
    EXPECT_TRUE(call.tried.insert(number_of(call, item)).second) << "an item has a second turn";
    starts.push_back({call.index, number_of(call, item), now});
  }
  const Duration usual =
      plan_.shortest + (plan_.longest - plan_.shortest) * static_cast<int>(random_() % 1001) / 1000;
  const Duration time =
      plan_.time_of ? plan_.time_of(call.index, number_of(call, items.front())).value_or(usual) : usual;
  after(time, call, [=, this, &call] {
    end_command(call, items);
    call.schedule->on_command_end(time);
  });
}

void SimulatedBatch::end_command(Call& call, const Items& items) {
  --call.commands;
  const bool fails =
      happens(plan_.failing_percent) || plan_.failing_items.contains(number_of(call, items.front()));
  for (const ItemIndex item : items) {
    if (fails) {
      ++call.failed;
      call.schedule->on_end(item, ItemEnd::failed, now);
      release(call, item, false, [] {});
      continue;
    }
    call.unmarked[number_of(call, item)] = k_never;
    call.schedule->on_success(item, now);
    plan_.limits.flushes ? call.unflushed.push_back(item) : mark(call, item);
  }
}

void SimulatedBatch::release(Call& call, ItemIndex item, bool marks_it, const Event& then) {
  const std::size_t number = number_of(call, item);
  const auto at_store = [=, this, &call] {
    if (holders_[number] != &call) return;
    holders_[number] = nullptr;
    marked_[number] = marks_it;
    if (marks_it) marks.push_back(now);
  };
  request(
      call, at_store,
      [then, &call] {
        --call.held;
        then();
      },
      [=, this, &call] { release(call, item, marks_it, then); });
}

void SimulatedBatch::mark(Call& call, ItemIndex item) {
  call.unmarked[number_of(call, item)] = now;
  release(call, item, true, [=, this, &call] {
    ++call.done;
    call.unmarked.erase(number_of(call, item));
    call.schedule->on_end(item, ItemEnd::done, now);
  });
}

void SimulatedBatch::give_back(Call& call, ItemIndex item) {
  given_back += call.ready.erase(number_of(call, item));
  release(call, item, false, [item, &call] { call.schedule->on_returned(item); });
}

void SimulatedBatch::check_end(const Call& call) const {
  if (::testing::Test::HasFailure()) return;
  ASSERT_TRUE(call.has_ended) << "a call waits for nothing";
  EXPECT_EQ(std::ranges::count(holders_, &call), 0);
  const ItemCounts counts = call.schedule->counts();
  EXPECT_EQ(counts.running, 0U);
  EXPECT_EQ(counts.done + counts.failed + counts.left, plan_.items);
  EXPECT_EQ(std::pair(counts.done_here, counts.failed_here), std::pair(call.done, call.failed));
  if (!plan_.state_of) check_turns(call);
}

void SimulatedBatch::check_turns(const Call& call) const {
  EXPECT_LE(call.schedule->counts().done, marks.size());
  if (call.schedule->has_most_failures() || plan_.limits.patience || plan_.drain_at != k_never) return;
  for (std::size_t item = 0; item < plan_.items; ++item)
    EXPECT_TRUE(marked_[item] || call.tried.contains(item)) << "item " << item << " has had no turn";
}

}  // namespace klock::test
