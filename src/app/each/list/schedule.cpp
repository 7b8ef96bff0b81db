// SPDX-License-Identifier: MIT
#include "app/each/list/schedule.hpp"

#include <algorithm>

namespace klock {
namespace {

// The step `kind`, or a wait if its time has not come.
Schedule::Step step_from(Instant time, Schedule::Step::Kind kind, Instant now) {
  if (now >= time) return {kind};
  return {Schedule::Step::Kind::wait, time};
}

}  // namespace

Schedule::Step Schedule::next_step(Instant now) const {
  using enum Step::Kind;
  const bool is_asking = request_ != Request::none;
  if (phase_ == Phase::last_recount) {
    if (is_asking) return {wait};
    return {is_recounting() ? recount : finish};
  }
  Step step = next_step_of_work(now);
  if (flushes_.can_begin()) {
    if (now >= flushes_.due() || needs_early_flush(step, now)) return {flush};
    step.until = std::min(step.until, flushes_.due());
  }
  if (step.kind != wait || phase_ == Phase::aborted || is_asking) return step;
  const Instant recount_at = std::max(progress_.next_recount(), next_request_);
  if (is_recounting() || now >= recount_at) return {recount};
  return {wait, std::min(step.until, recount_at)};
}

bool Schedule::needs_early_flush(const Step& otherwise, Instant now) const {
  const bool starts_after_delay =
      starts_.is_delayed(now) && !is_halted() && (passes_.has_items() || starts_.has_ready_items());
  const bool may_start_more = request_ != Request::none || starts_after_delay;
  const bool does_nothing = otherwise.kind == Step::Kind::wait && !starts_.has_commands();
  if (does_nothing && (!may_start_more || flushes_.holds_starts_back(now))) return true;
  // The rest of the room keeps the workers busy during the flush.
  return passes_.has_items() && flushes_.count_unflushed() >= starts_.room_for_locks();
}

Schedule::Step Schedule::next_step_of_work(Instant now) const {
  using enum Step::Kind;
  if (starts_.retries().find_ended(is_halted())) return {give_up};
  // The items of a take that is under way must not overtake those that we give back.
  if (starts_.has_ready_items() && (is_halted() || now >= starts_.stale_at()))
    return {request_ == Request::take ? wait : give_back};
  if (const auto step = next_start(now)) return *step;
  const bool may_ask = request_ == Request::none && tally().count(ItemState::returning) == 0;
  if (!may_ask) return {wait, starts_.next_change(now)};
  const Instant inspect_at = next_idle_inspection();
  const Step step = next_request(now);
  // On a distant store, an inspection is good for only one take.
  if (now >= inspect_at && step.kind != take) return {inspect};
  return {step.kind, std::min({step.until, inspect_at, starts_.next_change(now)})};
}

std::optional<Schedule::Step> Schedule::next_start(Instant now) const {
  if (is_stalled_ || flushes_.holds_starts_back(now) || starts_.is_delayed(now)) return std::nullopt;
  const bool more_may_come =
      request_ == Request::take || (!passes_.is_queue_empty() && starts_.wanted_locks(now) > 0);
  if (starts_.can_start(more_may_come, now)) return Step{Step::Kind::start};
  if (starts_.retries().find_due(now)) return Step{Step::Kind::retry};
  return std::nullopt;
}

// A pause or a drain must also end a wait that no request would interrupt.
Instant Schedule::next_idle_inspection() const {
  if (is_halted() || !has_read_marks()) return k_never;
  Instant due = starts_.retries().next_inspection();
  const Instant outdated_at = inspected_at_ + k_idle_inspection_life;
  if (passes_.has_items() && starts_.awaits_delay_beyond(outdated_at)) due = std::min(due, outdated_at);
  return std::max(next_request_, due);
}

Schedule::Step Schedule::next_request(Instant now) const {
  using enum Step::Kind;
  if (is_halted()) return {is_idle() ? finish : wait};
  if (!has_read_marks()) return step_from(next_request_, read_marks, now);
  const bool has_overdue_mark = !flushes_.keeps_order() && flushes_.holds_starts_back(now);
  if (passes_.has_items() && starts_.wanted_locks(now) > 0 && !is_stalled_ && !has_overdue_mark)
    return passes_.can_take(now) ? Step{take} : step_from(next_request_, inspect, now);
  // A pause must keep the ready items from starting too.
  if (starts_.has_ready_items())
    return step_from(std::max(next_request_, passes_.fresh_until()), inspect, now);
  if (passes_.has_items() || !starts_.has_free_worker()) return {wait};
  return end_of_pass(now);
}

Schedule::Step Schedule::end_of_pass(Instant now) const {
  using enum Step::Kind;
  if (!passes_.needs_further_pass()) return {is_idle() ? finish : wait};
  if (is_idle()) return step_from(std::min(passes_.next_pass(), passes_.end_of_patience()), next_pass, now);
  if (limits_.patience == Duration::zero()) return {wait};
  return step_from(passes_.next_pass(), next_pass, now);
}

// Whether no item is ours: ready, running, or on its way back to the store.
bool Schedule::is_idle() const {
  return !starts_.has_ready_items() && counts().running == 0 && tally().count(ItemState::returning) == 0;
}

std::optional<Estimate> Schedule::estimate() const {
  if (is_halted()) return std::nullopt;
  return progress_.estimate();
}

std::vector<Items> Schedule::begin_reading_marks() {
  request_ = Request::read;
  return items_of_requests(first_unread_, size_);
}

void Schedule::on_marks(const std::vector<bool>& marked, Instant now, const std::set<std::size_t>& refused) {
  request_ = Request::none;
  for (std::size_t i = 0; i < marked.size(); ++i)
    if (marked[i])
      tally().set(first_unread_ + i, ItemState::done);
    else if (!refused.contains(i))
      passes_.add(first_unread_ + i);
  first_unread_ += marked.size();
  if (has_read_marks()) progress_.on_all_marks_read(now);
}

Items Schedule::begin_inspection(Instant now) {
  request_ = Request::read;
  asked_at_ = now;
  Items items = inspected_retries_ = starts_.retries().items();
  std::ranges::copy(passes_.begin_inspection(), std::back_inserter(items));
  return items;
}

void Schedule::on_states(const std::vector<StoredState>& states, std::optional<Crowd> crowd, Instant now) {
  request_ = Request::none;
  inspected_at_ = now;
  inspection_time_ = now - asked_at_;
  for (std::size_t i = 0; i < inspected_retries_.size(); ++i)
    starts_.retries().on_inspected(inspected_retries_[i], states[i] == StoredState::paused,
                                   now + k_idle_inspection_life);
  passes_.on_states(std::span(states).subspan(inspected_retries_.size()), crowd, starts_.commands_ahead(),
                    tally(), now);
  if (is_idle()) passes_.note_idle(now);
  // A later pass that has covered every item without a mark is as good as a recount.
  const bool has_covered_all = !passes_.is_first() && passes_.is_queue_empty() && counts().failed == 0 &&
                               counts().left == passes_.count_passed_over();
  progress_.on_inspected(passes_.crowd_size(), passes_.is_shared(), has_covered_all, now);
}

Items Schedule::begin_take(const ChooseNumber& choose, Instant now) {
  Items items = passes_.begin_take(starts_.wanted_locks(now), starts_.commands_ahead(), choose, tally());
  starts_.begin_take(items.size());
  request_ = Request::take;
  asked_at_ = now;
  return items;
}

void Schedule::on_taken(const std::vector<std::optional<ItemEnd>>& ends, Instant now) {
  request_ = Request::none;
  const Items items = passes_.end_take();
  for (std::size_t i = 0; i < items.size(); ++i)
    if (!ends[i]) starts_.add_ready(items[i], now);
  const bool has_all = std::ranges::none_of(ends, &std::optional<ItemEnd>::has_value);
  starts_.on_taken(inspection_time_ + (now - asked_at_), has_all, passes_.is_alone());
  for (std::size_t i = 0; i < items.size(); ++i)
    if (ends[i]) end_turn(items[i], *ends[i], now);
}

Items Schedule::begin_recount(Instant now) {
  request_ = Request::read;
  return progress_.begin_recount(now);
}

void Schedule::on_recount(const std::vector<bool>& marked, Instant now) {
  request_ = Request::none;
  progress_.on_recount(marked, now);
}

Items Schedule::start(const std::function<bool(ItemIndex)>& fits) {
  Items items = starts_.start(fits);
  for (const ItemIndex item : items) tally().set(item, ItemState::running);
  return items;
}

std::optional<Duration> Schedule::plan_retry(ItemIndex item, std::size_t attempts, const ChooseNumber& choose,
                                             Instant now) {
  if (is_halted()) return std::nullopt;
  return starts_.plan_retry(item, attempts, choose, now);
}

ItemIndex Schedule::give_up() {
  const ItemIndex item = starts_.retries().find_ended(is_halted()).value();
  starts_.retries().remove(item);
  return item;
}

void Schedule::on_success(ItemIndex item, Instant now) {
  tally().set(item, ItemState::succeeded);
  flushes_.on_success(item, now);
}

void Schedule::on_end(ItemIndex item, ItemEnd end, Instant now) {
  starts_.retries().remove(item);
  end_turn(item, end, now);
  flushes_.drop_ended(tally());
}

void Schedule::end_turn(ItemIndex item, ItemEnd end, Instant now) {
  progress_.on_end(item, end, flushes_.oldest_success(), now);
  if (has_most_failures()) halt();
  passes_.on_end(item, end);
  if (!is_idle()) return;
  // The others may have finished during a long pause between two passes.
  if (!was_taken_in_vain(end)) passes_.set_next_pass(now);
  passes_.note_idle(now);
}

Items Schedule::give_back() {
  Items items = starts_.give_back();
  for (const ItemIndex item : items) tally().set(item, ItemState::returning);
  return items;
}

void Schedule::on_returned(ItemIndex item) {
  tally().set(item, ItemState::left);
  passes_.on_returned(item);
}

void Schedule::put_off_requests(Instant until) {
  next_request_ = until;
  passes_.require_inspection();
}

void Schedule::abort() {
  phase_ = std::max(phase_, Phase::aborted);
  tally().end_recount();
}

void Schedule::recount_all() {
  phase_ = Phase::last_recount;
  tally().begin_full_recount();
}

}  // namespace klock
