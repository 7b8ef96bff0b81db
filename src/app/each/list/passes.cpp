// SPDX-License-Identifier: MIT
#include "app/each/list/passes.hpp"

#include "app/each/list/retries.hpp"

#include <algorithm>
#include <numeric>

namespace klock {
namespace {

// An inspection also finds a pause, which has to take effect within a second.
constexpr Duration k_inspection_life = std::chrono::milliseconds(250);

}  // namespace

void Passes::requeue_given_back() {
  if (given_back_.empty()) return;
  std::ranges::sort(given_back_);
  const auto later = std::ranges::lower_bound(queue_, given_back_.back()) - queue_.begin();
  queue_.insert(queue_.begin(), given_back_.begin(), given_back_.end());
  const auto middle = queue_.begin() + std::ssize(std::exchange(given_back_, {}));
  std::inplace_merge(queue_.begin(), middle, middle + later);
}

Items Passes::begin_inspection() {
  requeue_given_back();
  return {queue_.begin(), queue_.begin() + static_cast<std::ptrdiff_t>(std::min(window_, queue_.size()))};
}

// Nobody waits for a paused lock, so such an item stays among those that are left.
void Passes::on_states(std::span<const StoredState> states, std::optional<Crowd> crowd,
                       std::size_t commands_ahead, Tally& tally, Instant now) {
  Items pending;
  for (const StoredState state : states) {
    const ItemIndex item = queue_.front();
    queue_.pop_front();
    if (state == StoredState::pending) pending.push_back(item);
    if (state == StoredState::running) passed_over_.push_back(item);
    tally.set(item, state == StoredState::done ? ItemState::done : ItemState::left);
  }
  queue_.insert(queue_.begin(), pending.begin(), pending.end());
  crowd_ = crowd.value_or(Crowd());
  is_shared_ = !crowd || crowd->size > 1;

  // During a long delay, another invocation may do all items between two inspections.
  const bool has_long_delay = limits_.delay > k_idle_inspection_life;
  const std::size_t not_pending = states.size() - pending.size();
  const bool is_all_ours = !is_shared_ && !inspects_all_ && is_first_ && not_pending == 0 && !has_long_delay;
  if (is_all_ours) {
    takeable_ = queue_.size();
    window_ = 0;
  } else {
    takeable_ = pending.size();
    // The window has room for what the other invocations do until the next inspection, and for three takes of
    // each.
    const std::size_t all_locks = crowd_.size * (limits_.parallel + commands_ahead) * limits_.max_args;
    window_ = std::clamp(2 * not_pending + 3 * all_locks, k_least_window, k_items_per_request);
  }
  // Items that are given back come first, and need an inspection of their own.
  if (tally.count(ItemState::returning) > 0 || !given_back_.empty()) require_inspection();
  fresh_until_ = now + k_inspection_life;
  // The pause counts from the answer, or a slow store would get no rest.
  if (!is_first_) next_pass_ = now + pauses_.next();
}

// Returns places in `queue_`. An invocation that has used up its own items helps out. The invocations share
// that work too. If they take locks ahead, the helpers begin at the far end, where they meet no owner.
std::vector<std::size_t> Passes::choose_in_crowd(std::size_t count, std::size_t commands_ahead,
                                                 const ChooseNumber& choose) {
  // An invocation that asked for more than its share of an inspection would keep racing with the others.
  count = std::min(count, std::max(limits_.parallel, k_items_per_request / (3 * crowd_.size)));
  std::vector<std::size_t> own, others;
  for (std::size_t place = 0; place < takeable_; ++place) {
    const ItemIndex item = queue_[place];
    if (item % crowd_.size == crowd_.rank)
      own.push_back(place);
    else if (item / crowd_.size % crowd_.size == crowd_.rank)
      others.push_back(place);
  }
  if (own.size() < 2 * count) fresh_until_ = {};
  if (commands_ahead > 0) std::ranges::reverse(others);
  own.insert(own.end(), others.begin(), others.end());
  own.resize(std::min(own.size(), count));
  if (own.empty()) {
    own.resize(std::min({count, takeable_, (commands_ahead + 1) * limits_.max_args}));
    std::iota(own.begin(), own.end(), choose(takeable_ - own.size() + 1));
  }
  std::ranges::sort(own);
  return own;
}

Items Passes::begin_take(std::size_t wanted, std::size_t commands_ahead, const ChooseNumber& choose,
                         Tally& tally) {
  std::vector<std::size_t> places(std::min(wanted, takeable_));
  std::iota(places.begin(), places.end(), 0);
  if (has_lost_race_ && crowd_.size > 1) places = choose_in_crowd(places.size(), commands_ahead, choose);
  for (const std::size_t place : places) tally.set(asked_.emplace_back(queue_[place]), ItemState::taken);
  const auto is_taken = [&](ItemIndex item) { return tally.state_of(item) == ItemState::taken; };
  const auto end = queue_.begin() + static_cast<std::ptrdiff_t>(places.back() + 1);
  queue_.erase(std::remove_if(queue_.begin(), end, is_taken), end);
  takeable_ -= places.size();
  return asked_;
}

void Passes::on_end(ItemIndex item, ItemEnd end) {
  if (end == ItemEnd::busy) passed_over_.push_back(item);
  has_lost_race_ |= is_lost_race(end);
  if (!was_taken_in_vain(end)) return;
  require_inspection();
  window_ = std::max(window_, k_least_window);
}

void Passes::on_returned(ItemIndex item) {
  given_back_.push_back(item);
  require_inspection();
}

void Passes::note_idle(Instant now) {
  if (limits_.patience && !has_items() && asked_.empty())
    end_of_patience_ = std::min(end_of_patience_, now + *limits_.patience);
}

void Passes::begin_next(bool is_idle, Instant now) {
  std::ranges::sort(passed_over_);
  queue_.assign(passed_over_.begin(), passed_over_.end());
  passed_over_.clear();
  is_first_ = false;
  is_last_ = is_idle && now >= end_of_patience_;
  require_inspection();
  window_ = std::max(window_, k_least_window);
}

}  // namespace klock
