// SPDX-License-Identifier: MIT
// The items of an invocation of `klock each` that have succeeded and still lack their marks: when the disks
// are flushed for them, and when further starts have to wait for them. Pure.
#pragma once

#include "app/each/list/schedule_limits.hpp"
#include "app/each/list/tally.hpp"

#include <algorithm>
#include <deque>

namespace klock {

class Flushes {
 public:
  explicit Flushes(const ScheduleLimits& limits)
      : flushes_(limits.flushes), keeps_order_(limits.most_failures && limits.parallel == 1) {}

  // A mark that fails counts for --max-failures, so a single worker awaits each mark before its next start.
  bool keeps_order() const { return keeps_order_; }
  // Whether no command may start before a mark has come.
  bool holds_starts_back(Instant now) const {
    return !succeeded_.empty() && (keeps_order_ || now >= succeeded_.front().overdue_at);
  }
  // When the oldest item without a mark has succeeded.
  std::optional<Instant> oldest_success() const {
    if (succeeded_.empty()) return std::nullopt;
    return succeeded_.front().since;
  }
  std::size_t count_unflushed() const { return unflushed_; }
  bool can_begin() const { return unflushed_ > 0 && !is_flushing_; }
  Instant due() const { return next_flush_; }  // at the latest

  void on_success(ItemIndex item, Instant now) {
    succeeded_.push_back({item, now, flushes_ ? k_never : now + k_longest_without_mark});
    if (flushes_) ++unflushed_;
  }
  // A flush is for the items that have succeeded since the last one began.
  void begin(Instant now) {
    unflushed_ = 0;
    is_flushing_ = true;
    next_flush_ = now + k_interval;
  }
  void on_flushed(Instant now) {
    is_flushing_ = false;
    for (std::size_t i = 0; i + unflushed_ < succeeded_.size(); ++i)
      succeeded_[i].overdue_at = std::min(succeeded_[i].overdue_at, now + k_longest_without_mark);
  }
  // Call it when an item has ended.
  void drop_ended(const Tally& tally) {
    while (!succeeded_.empty() && tally.state_of(succeeded_.front().item) != ItemState::succeeded)
      succeeded_.pop_front();
  }

 private:
  static constexpr Duration k_interval = std::chrono::seconds(1);
  // This bounds the work that an outage of the store and the death of the host repeat. It counts from the end
  // of the flush, which a slow disk of another program may delay.
  static constexpr Duration k_longest_without_mark = std::chrono::seconds(2);

  struct Success {
    ItemIndex item;
    Instant since;
    Instant overdue_at;  // of its mark
  };

  const bool flushes_, keeps_order_;
  std::deque<Success> succeeded_;  // the oldest still has no mark
  std::size_t unflushed_ = 0;      // at the end of `succeeded_`
  bool is_flushing_ = false;
  Instant next_flush_{};
};

}  // namespace klock
