// SPDX-License-Identifier: MIT
// Decides what a call of `klock each` does next. A Schedule reads no clock and no store: the dispatcher
// performs each step, and reports the result.
#pragma once

#include "app/each/list/tally.hpp"
#include "app/reports/pace.hpp"
#include "util/backoff.hpp"

#include <deque>
#include <functional>
#include <optional>
#include <set>

namespace klock {

enum class ItemState { pending, running, paused, done };

// How the turn of an item has ended. `skipped`: another call has done it. `untried`: a signal or an error
// came before the command. `refused`: another state directory has its mark, so the item is left. The last
// three are about the file of --changed, and leave the item: the file is `changed` or `missing` before the
// command, or `rewritten` during a command that has succeeded.
enum class ItemEnd : char {
  done,
  failed,
  skipped,
  busy,
  paused,
  untried,
  refused,
  changed,
  missing,
  rewritten
};

struct ItemCounts {
  std::size_t done = 0;     // by any call
  std::size_t running = 0;  // in this call
  std::size_t failed = 0;   // in this call, and not done since
  std::size_t left = 0;
  std::size_t done_here = 0;    // the part of `done` that this call did
  std::size_t failed_here = 0;  // includes the items that are done by now

  bool operator==(const ItemCounts&) const = default;
};

// The marks of all items are read first. The items without a mark then go through passes. A pass inspects a
// few items at a time, starts those that are pending, and leaves those that others run to the next pass.
//
// Items start in the list's order until the call loses a race for an item. Calls that all tried the first
// pending item would be no faster than one call. So from then on the call chooses at random among as many
// pending items as all calls can try at once. After each end of an item of its own, the call tries the first
// pending item again, so that no item is left behind.
//
// Every five to ten seconds, a recount (tally.hpp) takes the place of a wait. It changes only the counts.
class Schedule {
 public:
  struct Step {
    enum class Kind { read_marks, inspect, start, next_pass, recount, wait, finish } kind;
    Instant until = k_never;  // a wait also ends with any news from a worker
  };

  // `patience` is the limit of the wait for others' items, from the end of our own; nullopt: none. The
  // schedule halts once `most_failures` items have failed. `items` must outlive the schedule.
  Schedule(std::span<const std::string_view> items, std::size_t parallel, std::optional<Duration> patience,
           std::optional<std::size_t> most_failures = {});

  Step next_step(Instant now) const;
  ItemCounts counts() const;
  bool is_done(std::string_view item) const { return tally_.state_of(item) == Tally::State::done; }
  std::optional<Estimate> estimate() const;                // in boot_ms()
  bool has_read_marks() const { return unread_.empty(); }  // of all items
  bool has_most_failures() const { return most_failures_ && failed_here_ >= *most_failures_; }
  bool is_first_pass() const { return is_first_pass_; }
  bool waits_for_others() const { return !is_first_pass_ && running() == 0; }

  // The steps. A result has one element for each item that was asked for.
  Items items_to_read() const;
  // The items at the positions `refused` are left.
  void on_marks(const std::vector<bool>& marked, Instant now, const std::set<std::size_t>& refused = {});
  Items items_to_inspect() const;
  // `calls` is the number of calls at work, including this one; nullopt: this call may not count them.
  void on_states(const std::vector<ItemState>& states, std::optional<std::size_t> calls, Instant now);
  // `choose` returns a random number below its argument. It is called only if there is a choice.
  std::string_view start(const std::function<std::uint64_t(std::uint64_t)>& choose);
  void next_pass(Instant now);
  Items items_to_recount(Instant now);  // may be empty
  void on_recount(const std::vector<bool>& marked, Instant now);
  bool is_recounting() const { return tally_.is_recounting(); }
  // Ends the present recount. The pause before the next one counts from `time`, unless that is earlier.
  void put_off_recount(Instant time);

  // Each start() is followed by both calls, in this order.
  void on_attempted() { --attempting_; }
  void on_end(std::string_view item, ItemEnd end, Instant now);

  void put_off_requests(Instant until);
  void put_off_next_pass(Instant until) { next_pass_ = std::max(next_pass_, until); }
  void end_with_this_pass() { is_last_pass_ = true; }
  // Nothing further starts; `finish` comes when the running items have ended.
  void halt();
  // Like halt(), and no further mark is read.
  void abort();
  // After `finish`: recounts all items that are not done, and starts nothing.
  void recount_all();

 private:
  std::size_t running() const { return tally_.count(Tally::State::running); }
  Step next_step_of_work(Instant now) const;
  void note_end_of_own_items(Instant now);
  void plan_recount(Instant time, Duration pause);
  void note_counts(bool are_complete, Instant now);

  const std::size_t parallel_;
  const std::optional<Duration> patience_;
  const std::optional<std::size_t> most_failures_;
  Tally tally_;
  Pace pace_;
  std::span<const std::string_view> unread_;
  std::deque<std::string_view> queue_;  // the rest of this pass
  Items passed_over_;
  std::size_t done_here_ = 0, failed_here_ = 0;
  std::size_t calls_ = 1;
  std::size_t attempting_ = 0;  // so many of the running items are still asking for their locks
  std::size_t pending_ = 0;     // so many at the front of `queue_` were found pending
  Instant pending_until_{};     // after this time they are inspected again
  std::size_t window_;          // how many items the next inspection covers
  std::size_t choices_ = 1;     // among how many pending items the call may choose after a lost race
  Instant next_request_{};
  Instant next_pass_{};
  Instant earliest_recount_ = k_never, next_recount_ = k_never;
  Instant limit_ = k_never;
  Backoff pauses_{std::chrono::milliseconds(20), std::chrono::milliseconds(250)};
  bool is_shared_ = false;  // other calls may be at work, so an inspection is soon out of date
  bool has_lost_race_ = false;
  bool tries_first_ = false;  // an item of our own has ended since the last start
  bool is_first_pass_ = true;
  bool is_last_pass_ = false;
  bool is_halted_ = false;
  bool is_aborted_ = false;
  bool is_last_recount_ = false;
};

}  // namespace klock
