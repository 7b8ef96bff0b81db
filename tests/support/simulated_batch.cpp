// SPDX-License-Identifier: MIT
#include "support/simulated_batch.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <numeric>

namespace klock::test {

SimulatedBatch::SimulatedBatch(BatchPlan plan, unsigned seed)
    : invocations(plan.invocations),
      plan_(std::move(plan)),
      random_(seed),
      holders_(plan_.items),
      marked_(plan_.items) {
  for (std::size_t i = 0; i < invocations.size(); ++i) {
    Invocation& invocation = invocations[i];
    invocation.index = i;
    invocation.numbers.resize(plan_.items);
    std::iota(invocation.numbers.begin(), invocation.numbers.end(), 0);
    if (plan_.is_shuffled) std::ranges::shuffle(invocation.numbers, random_);
    invocation.schedule.emplace(plan_.items, plan_.limits);
    read_capacity(invocation);
    after(Milliseconds(i == 0 ? 0 : random_() % 50), invocation, [] {});
  }
  for (Instant second{}; !events_.empty() && !::testing::Test::HasFailure();) {
    auto event = events_.extract(events_.begin());
    for (; plan_.each_second && second < event.key(); second += std::chrono::seconds(1)) {
      now = second;
      plan_.each_second(*this);
    }
    now = event.key();
    EXPECT_LT(now, Instant(std::chrono::hours(24))) << "an invocation does not end";
    event.mapped().second();
    follow(*event.mapped().first);
  }
  for (const Invocation& invocation : invocations) check_end(invocation);
}

std::size_t SimulatedBatch::done_by(Instant time) const {
  return static_cast<std::size_t>(std::ranges::upper_bound(marks, time) - marks.begin());
}

Duration SimulatedBatch::one_way() {
  return plan_.round_trip * static_cast<int>(45 + random_() % 10) / 100;
}

void SimulatedBatch::after(Duration delay, Invocation& invocation, Event event) {
  events_.emplace(now + delay, std::pair(&invocation, std::move(event)));
}

void SimulatedBatch::request(Invocation& invocation, Event at_store, Event on_answer, Event on_error) {
  after(one_way(), invocation, [=, this, &invocation] {
    const bool is_away = now >= plan_.outage_from && now < plan_.outage_until;
    if (!is_away) at_store();
    read_capacity(invocation);
    if (is_away || happens(plan_.lost_reply_percent))
      after(one_way() + Milliseconds(50), invocation, on_error);
    else
      after(one_way(), invocation, on_answer);
  });
}

void SimulatedBatch::read(Invocation& invocation, Event at_store, Event on_answer) {
  request(invocation, std::move(at_store), std::move(on_answer), [this, &invocation] {
    invocation.schedule->on_failed_request();
    invocation.schedule->put_off_requests(now + Milliseconds(20));
  });
}

std::size_t SimulatedBatch::number_of(const Invocation& invocation, ItemIndex item) {
  return invocation.numbers[item];
}

StoredState SimulatedBatch::state_of(std::size_t item) const {
  if (marked_[item]) return StoredState::done;
  if (holders_[item] != nullptr) return StoredState::running;
  return plan_.state_of ? plan_.state_of(item, now) : StoredState::pending;
}

void SimulatedBatch::read_capacity(Invocation& invocation) const {
  constexpr std::uint64_t k_page = 4096;
  if (!plan_.directory_bytes) return;
  ASSERT_LT(locks_ * k_page, *plan_.directory_bytes) << "the directory is full";
  invocation.capacity.space = {*plan_.directory_bytes - locks_ * k_page, k_page};
  invocation.capacity.locks_in_space = invocation.locks;
}

void SimulatedBatch::follow(Invocation& invocation) {
  using Kind = Schedule::Step::Kind;
  for (int steps = 0; !::testing::Test::HasFailure(); ++steps) {
    ASSERT_LT(steps, 10'000) << "the invocation spins";
    invocation.schedule->note_locks(invocation.held, invocation.capacity);
    const Schedule::Step step = invocation.schedule->next_step(now);
    if (step.kind == Kind::finish && invocation.held == 0 && !std::exchange(invocation.has_ended, true)) {
      end = now;
      invocation.schedule->recount_all();
    } else if (step.kind == Kind::finish || step.kind == Kind::wait) {
      ASSERT_GT(step.until, now) << "the invocation spins";
      if (step.until != k_never && std::exchange(invocation.wakes, step.until) != step.until)
        after(step.until - now, invocation, [] {});
      return;
    } else {
      perform(invocation, step.kind);
    }
  }
}

void SimulatedBatch::perform(Invocation& invocation, Schedule::Step::Kind kind) {
  using Kind = Schedule::Step::Kind;
  Schedule& schedule = *invocation.schedule;
  if (kind == Kind::read_marks)
    read_marks(invocation, schedule.begin_reading_marks().front(),
               [&](const auto& marked) { schedule.on_marks(marked, now); });
  if (kind == Kind::inspect) inspect(invocation);
  if (kind == Kind::take) take(invocation);
  if (kind == Kind::start) start(invocation);
  if (kind == Kind::retry) retry(invocation);
  if (kind == Kind::give_up) give_up(invocation);
  if (kind == Kind::next_pass) schedule.next_pass(now);
  if (kind == Kind::recount) recount(invocation);
  if (kind == Kind::give_back)
    for (const ItemIndex item : schedule.give_back()) give_back(invocation, item);
  if (kind != Kind::flush) return;
  schedule.begin_flush(flushes.emplace_back(now));
  after(plan_.flush_time, invocation, [this, &invocation, items = std::exchange(invocation.unflushed, {})] {
    invocation.schedule->on_flushed(now);
    for (const ItemIndex item : items) mark(invocation, item);
  });
}

void SimulatedBatch::read_marks(Invocation& invocation, const Items& items,
                                const std::function<void(const std::vector<bool>&)>& then) {
  EXPECT_LE(items.size(), k_items_per_request);
  const auto marked = std::make_shared<std::vector<bool>>();
  read(
      invocation,
      [=, this, &invocation] {
        for (const ItemIndex item : items)
          marked->push_back(state_of(number_of(invocation, item)) == StoredState::done);
      },
      [=] { then(*marked); });
}

void SimulatedBatch::recount(Invocation& invocation) {
  const Items items = invocation.schedule->begin_recount(now);
  if (items.empty()) return invocation.schedule->on_recount({}, now);
  read_marks(invocation, items, [this, &invocation](const std::vector<bool>& marked) {
    invocation.schedule->on_recount(marked, now);
  });
}

// The locks are read in one round trip, and the marks in another.
void SimulatedBatch::inspect(Invocation& invocation) {
  const Items items = invocation.schedule->begin_inspection(now);
  const auto states = std::make_shared<std::vector<StoredState>>();
  const auto is_drained = std::make_shared<bool>();
  const auto on_answer = [=, this, &invocation] {
    const auto is_at_work = [](const Invocation& one) { return !one.has_ended; };
    const auto own = invocations.begin() + static_cast<std::ptrdiff_t>(invocation.index);
    const Crowd crowd{static_cast<std::size_t>(std::ranges::count_if(invocations, is_at_work)),
                      static_cast<std::size_t>(std::count_if(invocations.begin(), own, is_at_work))};
    invocation.schedule->on_states(*states, plan_.may_count ? std::optional(crowd) : std::nullopt, now);
    if (*is_drained) invocation.schedule->halt();
  };
  read(
      invocation,
      [=, this, &invocation] {
        for (const ItemIndex item : items) states->push_back(state_of(number_of(invocation, item)));
      },
      [=, this, &invocation] {
        read(
            invocation, [=, this] { *is_drained = now >= plan_.drain_at; }, on_answer);
      });
}

void SimulatedBatch::take(Invocation& invocation) {
  const Items items =
      invocation.schedule->begin_take([this](std::uint64_t limit) { return random_() % limit; }, now);
  const std::size_t first = plan_.limits.parallel * plan_.limits.max_args;
  const bool is_alone =
      plan_.may_count && std::ranges::count(invocations, false, &Invocation::has_ended) == 1;
  EXPECT_LE(items.size(),
            std::max(first, (is_alone ? 16 : 2) * (invocation.most_held + first - plan_.limits.parallel)))
      << "the locks grow too fast";
  invocation.most_held = std::max(invocation.most_held, invocation.held += items.size());
  EXPECT_LE(invocation.held, plan_.limits.most_holds);
  ++takes;
  const auto ends = std::make_shared<std::vector<std::optional<ItemEnd>>>();
  const auto at_store = [=, this, &invocation] {
    for (const ItemIndex item : items) {
      const StoredState state = state_of(number_of(invocation, item));
      if (state == StoredState::pending) {
        holders_[number_of(invocation, item)] = &invocation;
        ++invocation.locks;
        most_locks = std::max(most_locks, ++locks_);
      }
      if (state == StoredState::done || state == StoredState::running) ++lost_races;
      ends->push_back(state == StoredState::pending
                          ? std::nullopt
                          : std::optional(state == StoredState::done      ? ItemEnd::skipped
                                          : state == StoredState::running ? ItemEnd::busy
                                                                          : ItemEnd::paused));
    }
  };
  const auto on_answer = [=, this, &invocation] {
    for (std::size_t i = 0; i < items.size(); ++i)
      if ((*ends)[i])
        --invocation.held;
      else
        invocation.ready[number_of(invocation, items[i])] = now;
    invocation.schedule->on_taken(*ends, now);
  };
  request(invocation, at_store, on_answer, [=, this, &invocation] {
    invocation.schedule->on_taken({items.size(), ItemEnd::untried}, now);
    invocation.schedule->put_off_requests(now + Milliseconds(20));
    for (const ItemIndex item : items) give_back(invocation, item);
  });
}

void SimulatedBatch::check_start(Invocation& invocation, const Items& items) {
  const ScheduleLimits& limits = plan_.limits;
  EXPECT_LE(++invocation.commands, limits.parallel);
  EXPECT_LE(items.size(), limits.max_args);
  EXPECT_LT(invocation.failed, limits.most_failures.value_or(SIZE_MAX));
  EXPECT_LE(now - std::chrono::seconds(2) - 4 * plan_.round_trip, plan_.drain_at)
      << "a drained call starts an item";
  for (const auto& [item, since] : invocation.unmarked) {
    EXPECT_LT(now - std::min(since, now), std::chrono::seconds(2))
        << "an item starts while a flushed one lacks its mark";
    EXPECT_FALSE(limits.most_failures && limits.parallel == 1) << "an item overtakes a mark";
  }
}

void SimulatedBatch::check_locks(Invocation& invocation, const Items& items) {
  for (const ItemIndex item : items) {
    const std::size_t number = number_of(invocation, item);
    EXPECT_TRUE(holders_[number] == &invocation && !marked_[number])
        << "an item starts without its lock, or is done";
    EXPECT_LT(now - invocation.ready.at(number), k_longest_wait_for_worker);
    invocation.ready.erase(number);
  }
}

void SimulatedBatch::start(Invocation& invocation) {
  Schedule& schedule = *invocation.schedule;
  const Items items = schedule.start([](ItemIndex) { return true; });
  check_start(invocation, items);
  check_locks(invocation, items);
  if (happens(plan_.unstarted_percent)) {
    const ItemEnd why = happens(50) ? ItemEnd::untried : ItemEnd::changed;
    for (const ItemIndex item : items) {
      schedule.on_end(item, why, now);
      if (why == ItemEnd::changed) invocation.tried.insert(number_of(invocation, item));
      why == ItemEnd::untried ? give_back(invocation, item) : release(invocation, item, false, [] {});
    }
    --invocation.commands;
    schedule.on_launch(false, now);
    return schedule.on_command_end(std::nullopt);
  }
  for (const ItemIndex item : items) {
    EXPECT_TRUE(invocation.tried.insert(number_of(invocation, item)).second) << "an item has a second turn";
    starts.push_back({invocation.index, number_of(invocation, item), now});
  }
  launch(invocation, {items});
}

void SimulatedBatch::retry(Invocation& invocation) {
  Command command = invocation.waiting.extract(invocation.schedule->retry(now)).mapped();
  EXPECT_GE(now, command.due) << "a retry comes early";
  EXPECT_LT(invocation.failed, plan_.limits.most_failures.value_or(SIZE_MAX));
  EXPECT_LE(now - Milliseconds(500) - plan_.round_trip, plan_.drain_at) << "a drained call starts a retry";
  for (const ItemIndex item : command.items)
    EXPECT_EQ(holders_[number_of(invocation, item)], &invocation) << "a retry starts without its lock";
  launch(invocation, std::move(command));
}

void SimulatedBatch::give_up(Invocation& invocation) {
  EXPECT_TRUE(now >= plan_.drain_at || invocation.schedule->has_most_failures()) << "retries end early";
  end_command(invocation, invocation.waiting.extract(invocation.schedule->give_up()).mapped().items, true,
              {});
}

// Only a delay needs the time of the real start.
void SimulatedBatch::launch(Invocation& invocation, Command command) {
  if (plan_.limits.delay == Duration::zero()) return run(invocation, std::move(command));
  after(plan_.longest_launch * static_cast<int>(random_() % 101) / 100, invocation,
        [=, this, &invocation] { run(invocation, command); });
}

void SimulatedBatch::run(Invocation& invocation, Command command) {
  EXPECT_GE(now, std::exchange(invocation.next_launch, now + plan_.limits.delay)) << "a start comes early";
  EXPECT_LE(command.attempts++, plan_.limits.retries);
  launches.push_back(now);
  invocation.schedule->on_launch(true, now);
  const std::size_t first = number_of(invocation, command.items.front());
  const Duration usual =
      plan_.shortest + (plan_.longest - plan_.shortest) * static_cast<int>(random_() % 1001) / 1000;
  const Duration time = plan_.time_of ? plan_.time_of(invocation.index, first).value_or(usual) : usual;
  after(time, invocation, [=, this, &invocation] {
    const bool fails = happens(plan_.failing_percent) || plan_.failing_items.contains(first);
    if (!fails || !plan_retry(invocation, command)) end_command(invocation, command.items, fails, time);
  });
}

bool SimulatedBatch::plan_retry(Invocation& invocation, Command command) {
  const ItemIndex first = command.items.front();
  const auto wait = invocation.schedule->plan_retry(
      first, command.attempts, [this](std::uint64_t limit) { return random_() % limit; }, now);
  EXPECT_TRUE(wait || command.attempts > plan_.limits.retries || now >= plan_.drain_at ||
              invocation.schedule->has_most_failures())
      << "a retry is left out";
  if (!wait) return false;
  command.due = now + plan_.limits.retry_delay * (1 << std::min<std::size_t>(command.attempts - 1, 4));
  invocation.waiting.emplace(first, std::move(command));
  return true;
}

void SimulatedBatch::end_command(Invocation& invocation, const Items& items, bool fails, Duration took) {
  --invocation.commands;
  for (const ItemIndex item : items) {
    if (fails) {
      ++invocation.failed;
      invocation.schedule->on_end(item, ItemEnd::failed, now);
      release(invocation, item, false, [] {});
      continue;
    }
    invocation.unmarked[number_of(invocation, item)] = k_never;
    invocation.schedule->on_success(item, now);
    plan_.limits.flushes ? invocation.unflushed.push_back(item) : mark(invocation, item);
  }
  invocation.schedule->on_command_end(took);
}

void SimulatedBatch::release(Invocation& invocation, ItemIndex item, bool marks_it, const Event& then) {
  const std::size_t number = number_of(invocation, item);
  const auto at_store = [=, this, &invocation] {
    if (holders_[number] != &invocation) return;
    holders_[number] = nullptr;
    --invocation.locks;
    --locks_;
    marked_[number] = marks_it;
    if (marks_it) marks.push_back(now);
  };
  request(
      invocation, at_store,
      [then, &invocation] {
        --invocation.held;
        then();
      },
      [=, this, &invocation] { release(invocation, item, marks_it, then); });
}

void SimulatedBatch::mark(Invocation& invocation, ItemIndex item) {
  invocation.unmarked[number_of(invocation, item)] = now;
  release(invocation, item, true, [=, this, &invocation] {
    ++invocation.done;
    invocation.unmarked.erase(number_of(invocation, item));
    invocation.schedule->on_end(item, ItemEnd::done, now);
  });
}

void SimulatedBatch::give_back(Invocation& invocation, ItemIndex item) {
  given_back += invocation.ready.erase(number_of(invocation, item));
  release(invocation, item, false, [item, &invocation] { invocation.schedule->on_returned(item); });
}

void SimulatedBatch::check_end(const Invocation& invocation) const {
  if (::testing::Test::HasFailure()) return;
  ASSERT_TRUE(invocation.has_ended) << "an invocation waits for nothing";
  EXPECT_EQ(std::ranges::count(holders_, &invocation), 0);
  const ItemCounts counts = invocation.schedule->counts();
  EXPECT_EQ(counts.running, 0U);
  EXPECT_EQ(counts.done + counts.failed + counts.left, plan_.items);
  EXPECT_EQ(std::pair(counts.done_here, counts.failed_here), std::pair(invocation.done, invocation.failed));
  if (!plan_.state_of) check_turns(invocation);
}

void SimulatedBatch::check_turns(const Invocation& invocation) const {
  EXPECT_LE(invocation.schedule->counts().done, marks.size());
  if (invocation.schedule->has_most_failures() || plan_.limits.patience || plan_.drain_at != k_never) return;
  for (std::size_t item = 0; item < plan_.items; ++item)
    EXPECT_TRUE(marked_[item] || invocation.tried.contains(item)) << "item " << item << " has had no turn";
}

}  // namespace klock::test
