// SPDX-License-Identifier: MIT
// Decides what an invocation of `klock each` does next. A Schedule reads no clock and no store: the
// dispatcher performs each step, and reports the result.
#pragma once

#include "app/each/list/flushes.hpp"
#include "app/each/list/passes.hpp"
#include "app/each/list/progress.hpp"
#include "app/each/list/starts.hpp"

#include <set>

namespace klock {

// The marks of all items are read first. Four parts then say what is due, and the Schedule ranks that:
//
//     Passes    which items are inspected and taken
//     Starts    when a command starts, and how many locks are taken ahead
//     Flushes   when the disks are flushed for the items that have succeeded
//     Progress  the counts, and when a recount takes the place of a wait
//
// One request to the store is under way at a time, while commands start and end. An item counts as running
// until its mark is stored, and also while it waits for a retry.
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

  Schedule(std::size_t items, const ScheduleLimits& limits) : size_(items), limits_(limits) {}

  // A function that performs the step must get the same `now`.
  Step next_step(Instant now) const;
  ItemCounts counts() const { return progress_.counts(); }
  bool is_done(ItemIndex item) const { return tally().state_of(item) == ItemState::done; }
  bool is_running(ItemIndex item) const { return tally().state_of(item) == ItemState::running; }
  bool awaits_retries() const { return !starts_.retries().empty(); }
  std::optional<Estimate> estimate() const;                       // in boot_ms()
  bool has_read_marks() const { return first_unread_ == size_; }  // of all items
  bool has_most_failures() const { return progress_.has_most_failures(); }
  bool is_first_pass() const { return passes_.is_first(); }
  bool waits_for_others() const { return !is_first_pass() && is_idle(); }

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
  Items begin_take(const ChooseNumber& choose, Instant now);
  // Says why each item is not ready, or nullopt. An item that is `untried` needs on_returned().
  void on_taken(const std::vector<std::optional<ItemEnd>>& ends, Instant now);
  Items begin_recount(Instant now);  // may be empty
  void on_recount(const std::vector<bool>& marked, Instant now);
  void on_failed_request() { request_ = Request::none; }

  // The items of the next command: as many as `fits` accepts one after the other, and at least one.
  Items start(const std::function<bool(ItemIndex)>& fits);
  // Each start() and each retry() needs this once, as soon as it is known whether the command has started.
  void on_launch(bool has_started, Instant now) { starts_.on_launch(has_started, now); }
  // For a command that has failed `attempts` times, and could be repeated; `item` is its first. Returns the
  // wait before the step `retry`, or nullopt if there is to be none. on_end() also ends that wait.
  std::optional<Duration> plan_retry(ItemIndex item, std::size_t attempts, const ChooseNumber& choose,
                                     Instant now);
  // These two return the first item of the command.
  ItemIndex retry(Instant now) { return starts_.retry(now); }
  ItemIndex give_up();
  // After the last attempt of a command. `took` is nullopt if it has not started.
  void on_command_end(std::optional<Duration> took) { starts_.on_command_end(took); }
  // Each item of start() needs on_end(), and before that on_success() if it is to get a mark. An item that is
  // `untried` then needs on_returned().
  void on_success(ItemIndex item, Instant now);
  void on_end(ItemIndex item, ItemEnd end, Instant now);
  Items give_back();                 // each of these needs on_returned()
  void on_returned(ItemIndex item);  // the store has its lock back
  void begin_flush(Instant now) { flushes_.begin(now); }
  void on_flushed(Instant now) { flushes_.on_flushed(now); }
  void next_pass(Instant now) { passes_.begin_next(is_idle(), now); }

  bool is_recounting() const { return tally().is_recounting(); }
  // Ends the present recount. The pause before the next one counts from `time`, unless that is earlier.
  void put_off_recount(Instant time) { progress_.put_off_recount(time); }
  void put_off_requests(Instant until);
  void put_off_next_pass(Instant until) { passes_.set_next_pass(std::max(passes_.next_pass(), until)); }
  void inspect_all_items() { passes_.inspect_all_items(); }
  void set_stalled(bool is_stalled) { is_stalled_ = is_stalled; }  // nothing starts meanwhile
  // Call it before each next_step(). See Starts.
  void note_locks(std::size_t held, const StoreCapacity& capacity) { starts_.note_locks(held, capacity); }
  void end_with_this_pass() { passes_.end_with_this_pass(); }
  // Nothing further starts; `finish` comes when the running items have ended.
  void halt() { phase_ = std::max(phase_, Phase::halted); }
  // Like halt(), and no further mark is read.
  void abort();
  // After `finish`: recounts all items that are not done, and starts nothing.
  void recount_all();

 private:
  enum class Request { none, read, take };
  enum class Phase { working, halted, aborted, last_recount };

  Tally& tally() { return progress_.tally(); }
  const Tally& tally() const { return progress_.tally(); }
  bool is_halted() const { return phase_ != Phase::working; }
  bool is_idle() const;
  Step next_step_of_work(Instant now) const;
  std::optional<Step> next_start(Instant now) const;
  Instant next_idle_inspection() const;
  Step next_request(Instant now) const;
  Step end_of_pass(Instant now) const;
  bool needs_early_flush(const Step& otherwise, Instant now) const;
  void end_turn(ItemIndex item, ItemEnd end, Instant now);

  const std::size_t size_;
  const ScheduleLimits limits_;
  Passes passes_{limits_};
  Starts starts_{limits_};
  Flushes flushes_{limits_};
  Progress progress_{size_, limits_};
  Phase phase_ = Phase::working;
  bool is_stalled_ = false;

  // About the requests to the store.
  Request request_ = Request::none;
  ItemIndex first_unread_ = 0;
  Items inspected_retries_;  // by the inspection that is under way
  Instant next_request_{}, asked_at_{}, inspected_at_{};
  Duration inspection_time_{};
};

}  // namespace klock
