// SPDX-License-Identifier: MIT
// The passes of an invocation of `klock each` over its list: which items it inspects and takes next. Pure.
#pragma once

#include "app/each/list/schedule_limits.hpp"
#include "app/each/list/tally.hpp"
#include "util/backoff.hpp"

#include <deque>
#include <span>

namespace klock {

// The invocations that are at work, including this one.
struct Crowd {
  std::size_t size = 1;
  std::size_t rank = 0;  // of this invocation, in an order that all invocations know
};

// A pass inspects some items, takes the locks of those that are pending, and leaves those that others run to
// the next pass.
//
// An invocation that is alone needs to inspect no items, and keeps the list's order. So does any invocation
// until it loses a race for an item. Invocations that all tried the first pending item would be no faster
// than one invocation. So from then on each of N invocations prefers every Nth item, among the first that are
// pending.
class Passes {
 public:
  explicit Passes(const ScheduleLimits& limits) : limits_(limits) {}

  void add(ItemIndex item) { queue_.push_back(item); }  // to the first pass, in the list's order

  bool is_first() const { return is_first_; }
  bool is_queue_empty() const { return queue_.empty(); }  // apart from items that were given back
  bool has_items() const { return !queue_.empty() || !given_back_.empty(); }  // for this pass
  std::size_t count_passed_over() const { return passed_over_.size(); }
  bool needs_further_pass() const { return !passed_over_.empty() && !is_last_; }
  Instant next_pass() const { return next_pass_; }
  Instant end_of_patience() const { return end_of_patience_; }
  // The last inspection allows a take until fresh_until().
  bool can_take(Instant now) const { return takeable_ > 0 && now < fresh_until_; }
  Instant fresh_until() const { return fresh_until_; }
  std::size_t crowd_size() const { return crowd_.size; }
  bool is_shared() const { return is_shared_; }  // other invocations may be at work
  bool is_alone() const { return !is_shared_ && !has_lost_race_; }

  // `commands_ahead` is that of the Lookahead. These functions keep the items' states in `tally`.
  Items begin_inspection();
  // `crowd` is nullopt if this invocation may not see the others.
  void on_states(std::span<const StoredState> states, std::optional<Crowd> crowd, std::size_t commands_ahead,
                 Tally& tally, Instant now);
  // Chooses at least one item, and at most `wanted`. Precondition: can_take().
  Items begin_take(std::size_t wanted, std::size_t commands_ahead, const ChooseNumber& choose, Tally& tally);
  Items end_take() { return std::exchange(asked_, {}); }
  void on_end(ItemIndex item, ItemEnd end);
  void on_returned(ItemIndex item);
  // The invocation has no item that is ready, running or returning. If this pass has none either, the wait
  // for the items of others begins.
  void note_idle(Instant now);
  void begin_next(bool is_idle, Instant now);

  void set_next_pass(Instant time) { next_pass_ = time; }
  void require_inspection() { takeable_ = 0; }        // before the next take
  void inspect_all_items() { inspects_all_ = true; }  // even if the invocation is alone
  void end_with_this_pass() { is_last_ = true; }

 private:
  static constexpr std::size_t k_least_window = 16;

  void requeue_given_back();
  std::vector<std::size_t> choose_in_crowd(std::size_t count, std::size_t commands_ahead,
                                           const ChooseNumber& choose);

  const ScheduleLimits limits_;
  std::deque<ItemIndex> queue_;  // the rest of this pass
  Items passed_over_;            // for the next pass
  Items given_back_;             // left, but not yet in `queue_` again
  Items asked_;                  // by the take that is under way

  std::size_t window_ = k_least_window;  // how many items the next inspection covers
  std::size_t takeable_ = 0;             // so many at the front of `queue_` need no inspection before a take
  Instant fresh_until_{};
  bool inspects_all_ = false;

  Crowd crowd_;
  bool is_shared_ = false;
  bool has_lost_race_ = false;

  bool is_first_ = true;
  bool is_last_ = false;
  Instant next_pass_{};
  Instant end_of_patience_ = k_never;
  Backoff pauses_{std::chrono::milliseconds(20), std::chrono::milliseconds(250)};
};

}  // namespace klock
