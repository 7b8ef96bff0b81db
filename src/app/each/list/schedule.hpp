// SPDX-License-Identifier: MIT
// Decides what an invocation of `klock each` does next. A Schedule reads no clock and no store: the
// dispatcher performs each step, and reports the result.
#pragma once

#include "app/each/list/hold_limit.hpp"
#include "app/each/list/lookahead.hpp"
#include "app/each/list/retries.hpp"
#include "app/each/list/tally.hpp"
#include "app/reports/pace.hpp"
#include "util/backoff.hpp"

#include <deque>
#include <functional>
#include <optional>
#include <set>

namespace klock {

struct ItemCounts {
  std::size_t done = 0;     // by any invocation
  std::size_t running = 0;  // in this invocation
  std::size_t failed = 0;   // in this invocation, and not done since
  std::size_t left = 0;
  std::size_t done_here = 0;    // the part of `done` that this invocation did
  std::size_t failed_here = 0;  // includes the items that are done by now

  bool operator==(const ItemCounts&) const = default;
};

struct ScheduleLimits {
  std::size_t parallel = 1;
  std::size_t max_args = 1;
  std::size_t most_holds = SIZE_MAX;  // at least `parallel` times `max_args`; HoldLimit may allow fewer
  // The limit of the wait for others' items, from the end of our own; nullopt: none.
  std::optional<Duration> patience = {};
  std::optional<std::size_t> most_failures = {};
  bool flushes = true;  // the disks are flushed before a mark is written
  std::size_t retries = 0;
  Duration retry_delay{};  // the first wait
  Duration delay{};        // between two starts
};

// The invocations that are at work, including this one.
struct Crowd {
  std::size_t size = 1;
  std::size_t rank = 0;  // of this invocation, in an order that all invocations know
};

// The marks of all items are read first. The items without a mark then go through passes. A pass inspects
// some items, takes the locks of those that are pending, and leaves those that others run to the next pass.
// An item whose lock we have is *ready*. After its command it counts as running until its mark is stored. One
// request to the store is under way at a time, while commands start and end.
//
// An invocation that is alone needs to inspect no items, and keeps the list's order. So does any invocation
// until it loses a race for an item. Invocations that all tried the first pending item would be no faster
// than one invocation. So from then on each of N invocations prefers every Nth item, among the first that are
// pending.
//
// A command that waits for a retry keeps its worker, and its items count as running. Ready items start before
// it, because their locks are given back after a second. With a delay, the retries that are due reduce the
// locks that are taken, so they get their turn too.
//
// An item keeps its lock until it has its mark, so a slow flush or link can bring the invocation to its
// HoldLimit. It then takes locks only as others are released.
//
// Every five to ten seconds, a recount (tally.hpp) takes the place of a wait. It changes only the counts.
class Schedule {
 public:
  struct Step {
    enum class Kind {
      read_marks,
      inspect,
      take,
      start,
      retry,
      give_up,
      give_back,
      flush,
      next_pass,
      recount,
      wait,
      finish
    } kind;
    Instant until = k_never;  // a wait also ends with any answer, and with the end of a command
  };
  // Returns a random number below its argument.
  using Choose = std::function<std::uint64_t(std::uint64_t)>;

  Schedule(std::size_t items, const ScheduleLimits& limits);

  // A function that performs the step must get the same `now`.
  Step next_step(Instant now) const;
  ItemCounts counts() const;
  bool is_done(ItemIndex item) const { return tally_.state_of(item) == ItemState::done; }
  bool is_running(ItemIndex item) const { return tally_.state_of(item) == ItemState::running; }
  bool awaits_retries() const { return !retries_.empty(); }
  std::optional<Estimate> estimate() const;                       // in boot_ms()
  bool has_read_marks() const { return first_unread_ == size_; }  // of all items
  bool has_most_failures() const { return limits_.most_failures && failed_here_ >= *limits_.most_failures; }
  bool is_first_pass() const { return is_first_pass_; }
  bool waits_for_others() const { return !is_first_pass_ && !has_own_items(); }

  // The requests. Each ends with its result, which has one element for each item, or with
  // on_failed_request().
  std::vector<Items> begin_reading_marks();  // each part has a result of its own
  // The items at the positions `refused` are left.
  void on_marks(const std::vector<bool>& marked, Instant now, const std::set<std::size_t>& refused = {});
  // May be empty, as it also looks for a pause. Of an item that is_running(), it counts only whether that is
  // `paused`.
  Items begin_inspection(Instant now);
  // `crowd` is nullopt if this invocation may not see the others.
  void on_states(const std::vector<StoredState>& states, std::optional<Crowd> crowd, Instant now);
  Items begin_take(const Choose& choose, Instant now);
  // Says why each item is not ready, or nullopt. An item that is `untried` needs on_returned().
  void on_taken(const std::vector<std::optional<ItemEnd>>& ends, Instant now);
  Items begin_recount(Instant now);  // may be empty
  void on_recount(const std::vector<bool>& marked, Instant now);
  void on_failed_request() { request_ = Request::none; }

  // The items of the next command: as many as `fits` accepts one after the other, and at least one.
  Items start(const std::function<bool(ItemIndex)>& fits);
  // Each start() and each retry() needs this once, as soon as it is known whether the command has started.
  void on_launch(bool has_started, Instant now);
  // For a command that has failed `attempts` times, and could be repeated; `item` is its first. Returns the
  // wait before the step `retry`, or nullopt if there is to be none. on_end() also ends that wait.
  std::optional<Duration> plan_retry(ItemIndex item, std::size_t attempts, const Choose& choose, Instant now);
  // These two return the first item of the command.
  ItemIndex retry(Instant now);
  ItemIndex give_up();
  void on_command_end(std::optional<Duration> took);  // after its last attempt; nullopt: it has not started
  // Each item of start() needs on_end(), and before that on_success() if it is to get a mark. An item that is
  // `untried` then needs on_returned().
  void on_success(ItemIndex item, Instant now);
  void on_end(ItemIndex item, ItemEnd end, Instant now);
  Items give_back();                 // each of these needs on_returned()
  void on_returned(ItemIndex item);  // the store has its lock back
  // A flush is for the items that have succeeded since the last one began.
  void begin_flush(Instant now);
  void on_flushed(Instant now);
  void next_pass(Instant now);

  bool is_recounting() const { return tally_.is_recounting(); }
  // Ends the present recount. The pause before the next one counts from `time`, unless that is earlier.
  void put_off_recount(Instant time);
  void put_off_requests(Instant until);
  void put_off_next_pass(Instant until) { next_pass_ = std::max(next_pass_, until); }
  void inspect_all_items() { inspects_all_ = true; }               // even if the invocation is alone
  void set_stalled(bool is_stalled) { is_stalled_ = is_stalled; }  // nothing starts meanwhile
  // Call it before each next_step(). `held` counts each lock from begin_take() until its release is over.
  void note_locks(std::size_t held, const StoreCapacity& capacity);
  void end_with_this_pass() { is_last_pass_ = true; }
  // Nothing further starts; `finish` comes when the running items have ended.
  void halt();
  // Like halt(), and no further mark is read.
  void abort();
  // After `finish`: recounts all items that are not done, and starts nothing.
  void recount_all();

 private:
  enum class Request { none, read, take };
  struct TimedItem {
    ItemIndex item;
    Instant since;
    Instant overdue_at = k_never;  // of its mark
  };

  std::size_t running() const {
    return tally_.count(ItemState::running) + tally_.count(ItemState::succeeded);
  }
  std::size_t returning() const { return tally_.count(ItemState::returning); }
  bool has_own_items() const { return running() + ready_.size() + returning() > 0; }
  bool keeps_order_of_marks() const { return limits_.most_failures && limits_.parallel == 1; }
  bool awaits_marks(Instant now) const;
  bool has_queue() const { return !queue_.empty() || !given_back_.empty(); }
  bool has_delay() const { return limits_.delay > Duration::zero(); }
  bool is_delayed(Instant now) const { return has_delay() && (is_launching_ || now < next_start_); }
  std::size_t most_ready_items(Instant now) const;
  std::size_t room_for_locks() const;
  std::size_t wanted_locks(Instant now) const;
  Instant end_of_refill() const;
  std::optional<Step> next_start(Instant now) const;
  Instant next_idle_inspection() const;
  Step next_step_of_work(Instant now) const;
  Step next_request(Instant now) const;
  std::vector<std::size_t> choose_in_crowd(std::size_t count, const Choose& choose);
  void requeue_given_back();
  void end_turn(ItemIndex item, ItemEnd end, Instant now);
  void note_end_of_own_items(Instant now);
  void plan_recount(Instant time, Duration pause);
  void note_counts(bool are_complete, Instant now);

  const std::size_t size_;
  const ScheduleLimits limits_;
  Tally tally_;
  Pace pace_;
  Lookahead ahead_{limits_.parallel};
  HoldLimit hold_limit_{limits_.parallel, limits_.max_args, limits_.most_holds};
  ItemIndex first_unread_ = 0;
  std::deque<ItemIndex> queue_;  // the rest of this pass
  Items passed_over_;
  Retries retries_;
  Items inspected_retries_;         // by the inspection that is under way
  Items asked_;                     // by the take that is under way
  std::size_t held_with_take_ = 0;  // for so many commands the invocation has wanted locks
  std::size_t held_ = 0;            // see note_locks()
  std::deque<TimedItem> ready_;
  std::deque<TimedItem> succeeded_;  // the oldest still has no mark
  Items given_back_;                 // left, but not yet in `queue_` again
  std::size_t commands_ = 0, unflushed_ = 0;
  std::size_t done_here_ = 0, failed_here_ = 0;
  Crowd crowd_;
  std::size_t takeable_ = 0;  // so many at the front of `queue_` need no inspection before a take
  Instant takeable_until_{};
  std::size_t window_;  // how many items the next inspection covers
  Request request_ = Request::none;
  Instant asked_at_{};
  Duration inspection_time_{};
  Duration mark_delay_{};  // from the success of our last marked item to its mark
  Instant next_request_{}, next_pass_{}, next_flush_{}, next_start_{};
  Instant inspected_at_{};
  Instant earliest_recount_ = k_never, next_recount_ = k_never;
  Instant limit_ = k_never;
  Backoff pauses_{std::chrono::milliseconds(20), std::chrono::milliseconds(250)};
  bool is_shared_ = false;  // other invocations may be at work, so an inspection is soon out of date
  bool inspects_all_ = false;
  bool has_lost_race_ = false;
  bool has_lost_item_ = false;  // the last take since the last start has not got all its items
  bool is_launching_ = false;   // on_launch() is still to come; only with a delay
  bool is_flushing_ = false;
  bool is_stalled_ = false;
  bool is_first_pass_ = true;
  bool is_last_pass_ = false;
  bool is_halted_ = false;
  bool is_aborted_ = false;
  bool is_last_recount_ = false;
};

}  // namespace klock
