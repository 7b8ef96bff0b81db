// SPDX-License-Identifier: MIT
// Decides what a call of `klock each` does next. A Schedule reads no clock and no store: the dispatcher
// performs each step, and reports the result.
#pragma once

#include "app/each/item_list.hpp"
#include "util/backoff.hpp"

#include <deque>
#include <functional>
#include <optional>

namespace klock {

// How many items one request to the store is about at most.
inline constexpr std::size_t k_items_per_request = 1000;

enum class ItemState { pending, running, paused, done };

// How the turn of an item has ended. `skipped`: another call has done it. `untried`: a signal or an error
// came before the command. The last three are about the file of --changed, and leave the item: the file is
// `changed` or `missing` before the command, or `rewritten` during a command that has succeeded.
enum class ItemEnd : char { done, failed, skipped, busy, paused, untried, changed, missing, rewritten };

struct ItemCounts {
  std::size_t done = 0;     // by any call
  std::size_t running = 0;  // in this call
  std::size_t failed = 0;
  std::size_t left = 0;
  std::size_t done_here = 0;  // the part of `done` that this call did

  bool operator==(const ItemCounts&) const = default;
};

// The marks of all items are read first. The items without a mark then go through passes. A pass inspects a
// few items at a time, starts those that are pending, and leaves those that others run to the next pass.
//
// Items start in the list's order until the call loses a race for an item. Calls that all tried the first
// pending item would be no faster than one call. So from then on the call chooses at random among as many
// pending items as all calls can try at once. After each end of an item of its own, the call tries the first
// pending item again, so that no item is left behind.
class Schedule {
 public:
  struct Step {
    enum class Kind { read_marks, inspect, start, next_pass, wait, finish } kind;
    Instant until = k_never;  // a wait also ends with any news from a worker
  };

  // `patience` is the limit of the wait for others' items, from the end of our own; nullopt: none. The
  // schedule halts once `most_failures` items have failed.
  Schedule(const Items& items, std::size_t parallel, std::optional<Duration> patience,
           std::optional<std::size_t> most_failures = {});

  Step next_step(Instant now) const;
  ItemCounts counts() const;
  bool has_read_marks() const { return has_read_marks_; }  // of all items
  bool has_most_failures() const { return most_failures_ && failed_ >= *most_failures_; }
  bool is_first_pass() const { return is_first_pass_; }
  bool waits_for_others() const { return !is_first_pass_ && running_ == 0; }

  // The steps. A result has one element for each item that was asked for.
  Items items_to_read() const;
  void on_marks(const std::vector<bool>& marked);
  Items items_to_inspect() const;
  // `calls` is the number of calls at work, including this one; nullopt: this call may not count them.
  void on_states(const std::vector<ItemState>& states, std::optional<std::size_t> calls, Instant now);
  // `choose` returns a random number below its argument. It is called only if there is a choice.
  std::string_view start(const std::function<std::uint64_t(std::uint64_t)>& choose);
  void next_pass(Instant now);

  // Each start() is followed by both calls, in this order.
  void on_attempted() { --attempting_; }
  void on_end(std::string_view item, ItemEnd end, Instant now);

  void put_off_requests(Instant until);
  void put_off_next_pass(Instant until) { next_pass_ = std::max(next_pass_, until); }
  void end_with_this_pass() { is_last_pass_ = true; }
  // Nothing further starts; `finish` comes when the running items have ended.
  void halt();
  // After `finish`: reads the marks of the items that are left once more, and starts nothing.
  void recount();

 private:
  void note_end_of_own_items(Instant now);

  const std::size_t total_;
  const std::size_t parallel_;
  const std::optional<Duration> patience_;
  const std::optional<std::size_t> most_failures_;
  std::deque<std::string_view> unread_;
  std::deque<std::string_view> queue_;  // the rest of this pass
  Items passed_over_;
  std::size_t done_ = 0, done_here_ = 0, failed_ = 0, running_ = 0;
  std::size_t attempting_ = 0;  // so many of the running items are still asking for their locks
  std::size_t pending_ = 0;     // so many at the front of `queue_` were found pending
  Instant pending_until_{};     // after this time they are inspected again
  std::size_t window_;          // how many items the next inspection covers
  std::size_t choices_ = 1;     // among how many pending items the call may choose after a lost race
  Instant next_request_{};
  Instant next_pass_{};
  Instant limit_ = k_never;
  Backoff pauses_{std::chrono::milliseconds(20), std::chrono::milliseconds(250)};
  bool has_read_marks_ = total_ == 0;
  bool is_shared_ = false;  // other calls may be at work, so an inspection is soon out of date
  bool has_lost_race_ = false;
  bool tries_first_ = false;  // an item of our own has ended since the last start
  bool is_first_pass_ = true;
  bool is_last_pass_ = false;
  bool is_halted_ = false;
};

}  // namespace klock
