// SPDX-License-Identifier: MIT
// The workers of an invocation of `klock each`: when a command starts or starts again, with which items, and
// how many further locks that needs. Pure.
#pragma once

#include "app/each/list/hold_limit.hpp"
#include "app/each/list/lookahead.hpp"
#include "app/each/list/retries.hpp"
#include "app/each/list/schedule_limits.hpp"

#include <deque>

namespace klock {

// An item whose lock we have is *ready*.
//
// A command that waits for a retry keeps its worker. Ready items start before it, because their locks are
// given back after a second. With a delay, the retries that are due reduce the locks that are taken, so they
// get their turn too.
//
// An item keeps its lock until it has its mark, so a slow flush or link can bring the invocation to its
// HoldLimit. It then takes locks only as others are released.
class Starts {
 public:
  explicit Starts(const ScheduleLimits& limits) : limits_(limits) {}

  bool has_ready_items() const { return !ready_.empty(); }
  bool has_commands() const { return commands_ > 0; }
  bool has_free_worker() const { return commands_ < limits_.parallel; }
  std::size_t commands_ahead() const { return ahead_.commands(); }
  Retries& retries() { return retries_; }
  const Retries& retries() const { return retries_; }

  // `held` counts each lock from begin_take() until its release is over.
  void note_locks(std::size_t held, const StoreCapacity& capacity);
  // How many further locks the limit allows. They and the ready items make whole commands.
  std::size_t room_for_locks() const;
  std::size_t wanted_locks(Instant now) const;  // for the next take

  bool is_delayed(Instant now) const { return has_delay() && (is_launching_ || now < next_start_); }
  // Whether a free worker has to wait for the delay until after `time`.
  bool awaits_delay_beyond(Instant time) const {
    return has_delay() && has_free_worker() && next_start_ > time;
  }
  // Whether ready items can start. If `more_may_come`, too few for a command wait for those.
  bool can_start(bool more_may_come, Instant now) const;
  Instant stale_at() const;  // when the ready items are to be given back
  // The next time after `now` at which one of these answers changes by itself.
  Instant next_change(Instant now) const;

  void begin_take(std::size_t items);
  void add_ready(ItemIndex item, Instant now) { ready_.push_back({item, now}); }
  void on_taken(Duration took, bool has_all, bool is_alone);  // see Lookahead
  // See the functions of Schedule.
  Items start(const std::function<bool(ItemIndex)>& fits);
  void on_launch(bool has_started, Instant now);
  std::optional<Duration> plan_retry(ItemIndex item, std::size_t attempts, const ChooseNumber& choose,
                                     Instant now);
  ItemIndex retry(Instant now);
  void on_command_end(std::optional<Duration> took);
  Items give_back();

 private:
  struct ReadyItem {
    ItemIndex item;
    Instant since;
  };

  bool has_delay() const { return limits_.delay > Duration::zero(); }
  std::size_t most_ready_items(Instant now) const;
  Instant end_of_refill() const;

  const ScheduleLimits limits_;
  Lookahead ahead_{limits_.parallel};
  HoldLimit hold_limit_{limits_.parallel, limits_.max_args, limits_.most_holds};
  Retries retries_;
  std::deque<ReadyItem> ready_;
  std::size_t commands_ = 0;
  std::size_t held_ = 0;            // see note_locks()
  std::size_t held_with_take_ = 0;  // for so many commands the invocation has wanted locks
  bool has_lost_item_ = false;      // the last take since the last start has not got all its items
  bool is_launching_ = false;       // on_launch() is still to come; only with a delay
  Instant next_start_{};
};

}  // namespace klock
