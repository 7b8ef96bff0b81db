// SPDX-License-Identifier: MIT
#include "unit/app/simulation/simulated_invocation.hpp"

#include "util/exit_status.hpp"

#include <gtest/gtest.h>

#include <sys/wait.h>

namespace klock::simulation {
namespace {

constexpr Duration k_stop_margin = Milliseconds(100);

// No file has such a name.
std::vector<std::string> texts_of(const Scene& scene) {
  std::vector<std::string> texts;
  for (std::size_t i = 0; i < scene.items; ++i) texts.push_back("item-" + std::to_string(i));
  return texts;
}

EachRequest request_of(const Scene& scene) {
  EachRequest request;
  request.name = k_batch;
  request.command = {"true"};
  request.max_args = scene.limits.max_args;
  request.max_failures = scene.limits.most_failures;
  return request;
}

Context context_of(World& world) {
  Settings settings;
  settings.ttl.value = world.scene.ttl;
  settings.store_timeout.value = std::chrono::seconds(2);
  settings.sync.value = world.scene.limits.flushes;
  settings.on_lost.value = OnLost::stop;
  settings.if_unavailable.value = IfUnavailable::wait;
  settings.conflict_exit_code.value = k_exit_busy;
  return {std::move(settings), Messenger(-1), world.open_store()};
}

}  // namespace

SimulatedInvocation::SimulatedInvocation(World& world, std::size_t number)
    : world_(world),
      texts_(texts_of(world.scene)),
      request_(request_of(world.scene)),
      batch_(request_, *ItemLine::parse(request_, "sh"), *ItemNames::make("", k_batch),
             {texts_.begin(), texts_.end()}),
      context_(context_of(world)),
      lock_(take_name(number)) {
  EXPECT_TRUE(dispatcher_.begin(*this));
  at(world.now + Milliseconds(number == 0 ? 0 : world.random() % 50), [] {});
}

HeldLock SimulatedInvocation::take_name(std::size_t number) {
  Claim claim;
  claim.lock = batch_.names.batch();
  claim.token = {std::string(32, static_cast<char>('a' + number))};
  claim.ttl = world_.scene.ttl;
  world_.locks[claim.lock.key + '/' + claim.token.value] = {claim.token.value, 1, world_.now + claim.ttl};
  return {k_batch, context_.store->attach(claim), {world_.now, lease_deadline(world_.now, claim.ttl)}, claim};
}

void SimulatedInvocation::at(Instant time, std::function<void()> event) {
  world_.at(time, [this, event = std::move(event)] {
    if (ended_at_ != k_never) return;
    event();
    follow();
  });
}

// A later call may bring the event on.
void SimulatedInvocation::wake_at(Instant time, Instant& planned, void (SimulatedInvocation::*event)()) {
  if (time >= planned) return;
  at(planned = time, [this, time, &planned, event] {
    if (planned != time) return;
    planned = k_never;
    (this->*event)();
  });
}

void SimulatedInvocation::follow() {
  if (ended_at_ != k_never) return;
  const std::optional<Instant> until = dispatcher_.advance();
  if (!until) {
    ended_at_ = world_.now;
    return dispatcher_.finish();
  }
  ASSERT_GT(*until, world_.now) << "the dispatcher spins";
  wake_at(*until, next_advance_, &SimulatedInvocation::follow);
  if (!is_in_round_)
    wake_at(std::max(holds_.due(), world_.now) + world_.one_way(), next_work_, &SimulatedInvocation::work);
}

void SimulatedInvocation::work() {
  world_.use_link(link_free_at_, [this] { holds_.work(); });
  is_in_round_ = true;
  at(link_free_at_ + world_.one_way() + Duration(1000), [this] {
    is_in_round_ = false;
    dispatcher_.take_hold_news();
  });
}

void SimulatedInvocation::run(std::function<void()> task, std::function<void()> then) {
  at(world_.now + world_.one_way(), [this, task = std::move(task), then = std::move(then)] {
    world_.use_link(link_free_at_, task);
    at(link_free_at_ + world_.one_way(), then);
  });
}

void SimulatedInvocation::flush(std::function<void()> then) {
  at(world_.now + world_.scene.flush_time,
     [this, keys = std::exchange(unflushed_, {}), then = std::move(then)] {
       for (const std::string& key : keys) world_.works[key].is_flushed = true;
       then();
     });
}

std::function<bool(ItemIndex)> SimulatedInvocation::room_for_arguments() const {
  return [](ItemIndex) { return true; };
}

void SimulatedInvocation::note_start(const HeldItem& item) {
  const ItemIndex index = item.index;
  World::Work& work = world_.works[item.claim->lock.key];
  EXPECT_TRUE(world_.has_long_outage() || work.owed_by.empty()) << index << " has succeeded already";
  EXPECT_TRUE(started_.insert(index).second) << index << " has a second turn";
  ++work.starts;
  starts_.push_back(index);
}

void SimulatedInvocation::start(const Items& items) {
  const ScheduleLimits& limits = world_.scene.limits;
  EXPECT_LT(commands_.size(), limits.parallel);
  EXPECT_LE(items.size(), limits.max_args);
  const std::size_t worker = workers_++;
  Command& command = commands_[worker] = {{}, world_.now};
  for (const ItemIndex index : items) {
    HeldItem& item = *command.items.emplace_back(&dispatcher_.held()[index]);
    note_start(item);
    item.worker = worker;
    item.row->state = ItemState::running;
    holds_.note_start(item.id);
  }
  launch(worker);
}

void SimulatedInvocation::retry(ItemIndex item) {
  const std::size_t worker = *dispatcher_.held()[item].worker;
  EXPECT_TRUE(std::exchange(commands_.at(worker).is_waiting, false));
  launch(worker);
}

void SimulatedInvocation::give_up(ItemIndex item) {
  end_command(*dispatcher_.held()[item].worker);
}

void SimulatedInvocation::launch(std::size_t worker) {
  const ScheduleLimits& limits = world_.scene.limits;
  Command& command = commands_.at(worker);
  EXPECT_LT(counts().failed_here, limits.most_failures.value_or(SIZE_MAX));
  EXPECT_LE(command.attempts++, limits.retries);
  EXPECT_GE(world_.now, std::exchange(next_launch_, world_.now + limits.delay)) << "a start comes early";
  for (const HeldItem* const item : command.items) {
    const World::Lock* const lock = world_.holder_of(item->claim->lock.key);
    EXPECT_TRUE(lock != nullptr && lock->token == item->claim->token.value)
        << item->index << " lacks its lock";
    EXPECT_FALSE(std::exchange(world_.works[item->claim->lock.key].is_running, true))
        << item->index << " runs twice at once";
  }
  dispatcher_.on_launch(true);
  const auto longest = static_cast<std::uint64_t>(world_.scene.longest_command.count());
  at(world_.now + Duration(1 + world_.random() % longest), [this, worker] { end_attempt(worker); });
  guard(worker);
}

void SimulatedInvocation::guard(std::size_t worker) {
  if (!commands_.contains(worker) || commands_[worker].is_waiting) return;
  Instant deadline = lock_.lease.deadline;
  for (const HeldItem* const item : commands_[worker].items) deadline = std::min(deadline, item->deadline);
  if (world_.now < deadline - k_stop_margin)
    return at(deadline - k_stop_margin, [this, worker] { guard(worker); });
  if (deadline == lock_.lease.deadline) holds_.expire(k_hold_of_invocation);
  stop_command(worker, StopCause::deadline);
}

void SimulatedInvocation::stop_command(std::size_t worker, StopCause cause) {
  commands_.at(worker).end.stopped = cause;
  if (commands_[worker].is_waiting) return end_command(worker);
  at(world_.now + Milliseconds(1), [this, worker] { end_attempt(worker); });
}

void SimulatedInvocation::on_trouble(const HeldItem& item) {
  stop_command(*item.worker, StopCause::lost);
}

void SimulatedInvocation::stop() {
  for (const auto& [worker, command] : std::map(commands_)) stop_command(worker, StopCause::forced);
}

void SimulatedInvocation::send_signal() {
  at(world_.now, [this] {
    stop();
    dispatcher_.on_ending_signal(SIGTERM);
  });
}

void SimulatedInvocation::end_attempt(std::size_t worker) {
  if (!commands_.contains(worker)) return;
  Command& command = commands_[worker];
  command.end.wait_status = W_EXITCODE(world_.happens(world_.scene.failing_percent) ? 1 : 0, 0);
  for (const HeldItem* const item : command.items) world_.works[item->claim->lock.key].is_running = false;
  command.is_waiting = !earns_mark(command.end) && may_be_retried(command.end) &&
                       dispatcher_.plan_retry(command.items.front()->index, command.attempts, "exit 1");
  if (!command.is_waiting) end_command(worker);
}

void SimulatedInvocation::end_command(std::size_t worker) {
  const auto [items, begun, end, attempts, is_waiting] = commands_.extract(worker).mapped();
  for (HeldItem* const item : items) {
    if (!earns_mark(end)) continue;
    world_.works[item->claim->lock.key].owed_by = item->claim->token.value;
    unflushed_.push_back(item->claim->lock.key);
    dispatcher_.held().succeed(*item, end, {});
  }
  if (!earns_mark(end)) dispatcher_.held().fail(items, {describe_end(end)}, &end);
  dispatcher_.on_command_end(world_.now - begun);
}

}  // namespace klock::simulation
