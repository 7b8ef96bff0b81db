// SPDX-License-Identifier: MIT
#include "app/each/schedule.hpp"

namespace klock {
namespace {

// An inspection also finds a pause, which has to take effect within a second.
constexpr Duration k_inspection_life = std::chrono::milliseconds(250);
constexpr std::size_t k_least_window = 16;
// More logins at once could fill a server before any worker has seen that it is crowded.
constexpr std::size_t k_most_attempts = 8;

Items first_items(const std::deque<std::string_view>& items, std::size_t most) {
  return {items.begin(), items.begin() + static_cast<std::ptrdiff_t>(std::min(most, items.size()))};
}

std::string_view take_first(std::deque<std::string_view>& items) {
  const std::string_view first = items.front();
  items.pop_front();
  return first;
}

}  // namespace

Schedule::Schedule(const Items& items, std::size_t parallel, std::optional<Duration> patience,
                   std::optional<std::size_t> most_failures)
    : total_(items.size()),
      parallel_(parallel),
      patience_(patience),
      most_failures_(most_failures),
      unread_(items.begin(), items.end()),
      window_(k_least_window) {}

Schedule::Step Schedule::next_step(Instant now) const {
  using enum Step::Kind;
  const auto from = [&](Instant time, Step::Kind kind) {
    return now >= time ? Step{kind} : Step{wait, time};
  };
  if (!unread_.empty()) return from(next_request_, read_marks);
  if (is_halted_ || (queue_.empty() && (passed_over_.empty() || is_last_pass_)))
    return {running_ > 0 ? wait : finish};
  if (running_ >= parallel_ || attempting_ >= k_most_attempts) return {wait};
  if (pending_ > 0 && now < pending_until_) return {start};
  if (!queue_.empty()) return from(next_request_, inspect);
  if (running_ == 0) return from(std::min(next_pass_, limit_), next_pass);
  return patience_ == Duration::zero() ? Step{wait} : from(next_pass_, next_pass);
}

ItemCounts Schedule::counts() const {
  return {done_, running_, failed_, total_ - done_ - running_ - failed_, done_here_};
}

Items Schedule::items_to_read() const {
  return first_items(unread_, k_items_per_request);
}

void Schedule::on_marks(const std::vector<bool>& marked) {
  for (const bool is_marked : marked) {
    const std::string_view item = take_first(unread_);
    if (is_marked)
      ++done_;
    else
      queue_.push_back(item);
  }
  has_read_marks_ |= unread_.empty();
}

Items Schedule::items_to_inspect() const {
  return first_items(queue_, window_);
}

// Nobody waits for a paused lock, so such an item stays among those that are left.
void Schedule::on_states(const std::vector<ItemState>& states, std::optional<std::size_t> calls,
                         Instant now) {
  Items pending;
  for (const ItemState state : states) {
    const std::string_view item = take_first(queue_);
    if (state == ItemState::pending) pending.push_back(item);
    if (state == ItemState::running) passed_over_.push_back(item);
    if (state == ItemState::done) ++done_;
  }
  queue_.insert(queue_.begin(), pending.begin(), pending.end());
  pending_ = pending.size();
  pending_until_ = now + k_inspection_life;
  is_shared_ = !calls || *calls > 1;
  choices_ = calls && is_shared_ ? *calls * std::min(parallel_, k_most_attempts) : 1;
  // The pause counts from the answer, or a slow store would leave no time to hear from the workers.
  if (!is_first_pass_) next_pass_ = now + pauses_.next();
  // The other calls may be far ahead in the list. Otherwise they take about `choices_` items between two
  // of our inspections, and the choice is among the items behind those.
  window_ = std::clamp(2 * (pending.empty() ? window_ : choices_), k_least_window, k_items_per_request);
  note_end_of_own_items(now);
}

std::string_view Schedule::start(const std::function<std::uint64_t(std::uint64_t)>& choose) {
  const std::size_t choices = has_lost_race_ && !tries_first_ ? std::min(choices_, pending_) : 1;
  const auto chosen = queue_.begin() + static_cast<std::ptrdiff_t>(choices > 1 ? choose(choices) : 0);
  const std::string_view item = *chosen;
  queue_.erase(chosen);
  tries_first_ = false;
  --pending_;
  ++running_;
  ++attempting_;
  return item;
}

void Schedule::next_pass(Instant now) {
  std::ranges::sort(passed_over_, is_earlier_item);
  queue_.assign(passed_over_.begin(), passed_over_.end());
  passed_over_.clear();
  is_first_pass_ = false;
  is_last_pass_ = running_ == 0 && now >= limit_;
}

void Schedule::on_end(std::string_view item, ItemEnd end, Instant now) {
  --running_;
  if (end == ItemEnd::done || end == ItemEnd::skipped) ++done_;
  if (end == ItemEnd::done) ++done_here_;
  if (end == ItemEnd::failed) ++failed_;
  if (has_most_failures()) halt();
  if (end == ItemEnd::busy) passed_over_.push_back(item);
  if (end == ItemEnd::untried) queue_.insert(std::ranges::lower_bound(queue_, item, is_earlier_item), item);
  const bool is_lost_race = end == ItemEnd::skipped || end == ItemEnd::busy;
  const bool is_in_vain = is_lost_race || end == ItemEnd::paused || end == ItemEnd::untried;
  has_lost_race_ |= is_lost_race;
  tries_first_ |= !is_in_vain;
  // An attempt in vain costs a guard process, and tells of only one item.
  if (is_shared_ || is_in_vain) pending_ = 0;
  // The others may have finished during a long pause between two passes.
  if (!is_in_vain && running_ == 0) next_pass_ = now;
  note_end_of_own_items(now);
}

void Schedule::note_end_of_own_items(Instant now) {
  if (patience_ && queue_.empty() && running_ == 0) limit_ = std::min(limit_, now + *patience_);
}

void Schedule::put_off_requests(Instant until) {
  next_request_ = until;
  pending_ = 0;
}

void Schedule::halt() {
  is_halted_ = true;
  unread_.clear();
}

void Schedule::recount() {
  is_halted_ = true;
  unread_ = std::exchange(queue_, {});
  unread_.insert(unread_.end(), passed_over_.begin(), passed_over_.end());
  passed_over_.clear();
}

}  // namespace klock
