// SPDX-License-Identifier: MIT
#include "app/each/list/schedule.hpp"

namespace klock {
namespace {

// An inspection also finds a pause, which has to take effect within a second.
constexpr Duration k_inspection_life = std::chrono::milliseconds(250);
constexpr std::size_t k_least_window = 16;
// More logins at once could fill a server before any worker has seen that it is crowded.
constexpr std::size_t k_most_attempts = 8;
// The first recount comes in time for the first report.
constexpr Duration k_first_recount = std::chrono::milliseconds(1800);
constexpr Duration k_recount_interval = std::chrono::seconds(10);
constexpr Duration k_longest_recount = std::chrono::seconds(2);
constexpr Duration k_after_own_item = std::chrono::milliseconds(100);

template <class Range>
Items first_items(const Range& items, std::size_t most) {
  return {items.begin(), items.begin() + static_cast<std::ptrdiff_t>(std::min(most, items.size()))};
}

Tally::State state_after(ItemEnd end) {
  if (end == ItemEnd::done || end == ItemEnd::skipped) return Tally::State::done;
  return end == ItemEnd::failed ? Tally::State::failed : Tally::State::left;
}

std::string_view take_first(std::deque<std::string_view>& items) {
  const std::string_view first = items.front();
  items.pop_front();
  return first;
}

}  // namespace

Schedule::Schedule(std::span<const std::string_view> items, std::size_t parallel,
                   std::optional<Duration> patience, std::optional<std::size_t> most_failures)
    : parallel_(parallel),
      patience_(patience),
      most_failures_(most_failures),
      tally_(items),
      unread_(items),
      window_(k_least_window) {}

Schedule::Step Schedule::next_step(Instant now) const {
  using enum Step::Kind;
  if (is_last_recount_) return {is_recounting() ? recount : finish};
  const Step step = next_step_of_work(now);
  if (step.kind != wait || is_aborted_) return step;
  const Instant due = is_recounting() ? now : std::max(next_recount_, next_request_);
  return now >= due ? Step{recount} : Step{wait, std::min(step.until, due)};
}

Schedule::Step Schedule::next_step_of_work(Instant now) const {
  using enum Step::Kind;
  const auto from = [&](Instant time, Step::Kind kind) {
    return now >= time ? Step{kind} : Step{wait, time};
  };
  if (!unread_.empty() && !is_halted_) return from(next_request_, read_marks);
  if (is_halted_ || (queue_.empty() && (passed_over_.empty() || is_last_pass_)))
    return {running() > 0 ? wait : finish};
  if (running() >= parallel_ || attempting_ >= k_most_attempts) return {wait};
  if (pending_ > 0 && now < pending_until_) return {start};
  if (!queue_.empty()) return from(next_request_, inspect);
  if (running() == 0) return from(std::min(next_pass_, limit_), next_pass);
  return patience_ == Duration::zero() ? Step{wait} : from(next_pass_, next_pass);
}

ItemCounts Schedule::counts() const {
  using State = Tally::State;
  return {tally_.count(State::done), running(),  tally_.count(State::failed),
          tally_.count(State::left), done_here_, failed_here_};
}

// This call will not wait for the marks of its failed items.
std::optional<Estimate> Schedule::estimate() const {
  const ItemCounts items = counts();
  return is_halted_ ? std::nullopt : pace_.estimate(items.done + items.running + items.left);
}

Items Schedule::items_to_read() const {
  return first_items(unread_, k_items_per_request);
}

void Schedule::on_marks(const std::vector<bool>& marked, Instant now, const std::set<std::size_t>& refused) {
  for (std::size_t i = 0; i < marked.size(); ++i)
    if (marked[i])
      tally_.set(unread_[i], Tally::State::done);
    else if (!refused.contains(i))
      queue_.push_back(unread_[i]);
  unread_ = unread_.subspan(marked.size());
  if (!has_read_marks()) return;
  plan_recount(now, k_first_recount);
  note_counts(true, now);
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
    tally_.set(item, state == ItemState::done ? Tally::State::done : Tally::State::left);
  }
  queue_.insert(queue_.begin(), pending.begin(), pending.end());
  pending_ = pending.size();
  pending_until_ = now + k_inspection_life;
  calls_ = calls.value_or(1);
  is_shared_ = !calls || *calls > 1;
  choices_ = calls && is_shared_ ? *calls * std::min(parallel_, k_most_attempts) : 1;
  // The pause counts from the answer, or a slow store would leave no time to hear from the workers.
  if (!is_first_pass_) next_pass_ = now + pauses_.next();
  // The other calls may be far ahead in the list. Otherwise they take about `choices_` items between two
  // of our inspections, and the choice is among the items behind those.
  window_ = std::clamp(2 * (pending.empty() ? window_ : choices_), k_least_window, k_items_per_request);
  note_end_of_own_items(now);
  // A later pass that has covered every item without a mark is as good as a recount.
  const bool has_covered_all = !is_first_pass_ && queue_.empty() && tally_.count(Tally::State::failed) == 0 &&
                               tally_.count(Tally::State::left) == passed_over_.size();
  if (has_covered_all) put_off_recount(now);
  note_counts(has_covered_all, now);
}

std::string_view Schedule::start(const std::function<std::uint64_t(std::uint64_t)>& choose) {
  const std::size_t choices = has_lost_race_ && !tries_first_ ? std::min(choices_, pending_) : 1;
  const auto chosen = queue_.begin() + static_cast<std::ptrdiff_t>(choices > 1 ? choose(choices) : 0);
  const std::string_view item = *chosen;
  queue_.erase(chosen);
  tries_first_ = false;
  --pending_;
  tally_.set(item, Tally::State::running);
  ++attempting_;
  return item;
}

void Schedule::next_pass(Instant now) {
  std::ranges::sort(passed_over_, is_earlier_item);
  queue_.assign(passed_over_.begin(), passed_over_.end());
  passed_over_.clear();
  is_first_pass_ = false;
  is_last_pass_ = running() == 0 && now >= limit_;
}

Items Schedule::items_to_recount(Instant now) {
  if (!is_recounting()) {
    tally_.begin_recount(now + k_longest_recount);
    plan_recount(now, k_recount_interval);
  }
  return tally_.items_to_recount();
}

void Schedule::on_recount(const std::vector<bool>& marked, Instant now) {
  tally_.on_recount(marked, now);
  // The marks have probably appeared with that of our own item.
  note_counts(!is_recounting(), now - k_after_own_item);
}

void Schedule::put_off_recount(Instant time) {
  tally_.end_recount();
  if (time + k_recount_interval > next_recount_) plan_recount(time, k_recount_interval);
}

// Calls that have begun together also end even items together, and a count from just before those ends would
// give too low a rate. So in the second half of the pause, the end of an item of ours brings the recount on.
void Schedule::plan_recount(Instant time, Duration pause) {
  earliest_recount_ = time + pause / 2;
  next_recount_ = time + pause;
}

void Schedule::on_end(std::string_view item, ItemEnd end, Instant now) {
  tally_.set(item, state_after(end));
  if (end == ItemEnd::done) ++done_here_;
  if (end == ItemEnd::failed) ++failed_here_;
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
  if (!is_in_vain && running() == 0) next_pass_ = now;
  note_end_of_own_items(now);
  if (!is_in_vain && now >= earliest_recount_)
    next_recount_ = std::min(next_recount_, now + k_after_own_item);
  note_counts(!is_shared_ && end == ItemEnd::done, now);
}

// Between two recounts, a call that is not alone misses most of the others' marks.
void Schedule::note_counts(bool are_complete, Instant now) {
  pace_.note(tally_.count(Tally::State::done), now);
  if (are_complete) pace_.confirm(calls_ * parallel_);
}

void Schedule::note_end_of_own_items(Instant now) {
  if (patience_ && queue_.empty() && running() == 0) limit_ = std::min(limit_, now + *patience_);
}

void Schedule::put_off_requests(Instant until) {
  next_request_ = until;
  pending_ = 0;
}

void Schedule::halt() {
  is_halted_ = true;
}

void Schedule::abort() {
  is_halted_ = is_aborted_ = true;
  tally_.end_recount();
}

void Schedule::recount_all() {
  is_halted_ = is_last_recount_ = true;
  tally_.begin_full_recount();
}

}  // namespace klock
