// SPDX-License-Identifier: MIT
// Waits for other processes' holds to end, and finds out from the log how they have ended.
#pragma once

#include "app/context.hpp"
#include "app/stop/unstoppable.hpp"

#include <functional>
#include <span>
#include <vector>

namespace klock {

// A wait that lasts longer than this is no quick one, and the user may be told of it.
inline constexpr Duration k_quick_hold_wait = std::chrono::seconds(2);

struct WatchedHold {
  std::size_t place;  // of its lock, among those that HoldWatch has got
  Holder holder;      // the hold as the store last showed it
  Instant seen_at;    // when the poll that saw `holder` began
  bool is_over = false;
  bool may_have_expired = false;
  std::optional<Instant> missed_at = {};  // when a poll first lacked the hold
  std::optional<Event> end = {};          // the last event since the first poll that has ended the hold
  std::optional<Event> warning = {};      // from log_incomplete_stop()
};

// For the thread that uses the store. Each request has --store-timeout.
class HoldWatch {
 public:
  // Watches the holders of `states`. `seen_at` is a time just before they were read from the store.
  HoldWatch(const Context& context, std::vector<LockState> states, Instant seen_at);

  // From now on, a hold that is gone without an end in the log is over only after one more lease, because its
  // holder may take it back.
  void await_forgotten_holds() { awaits_forgotten_ = true; }

  // Blocks until all holds are over, or --wait runs out. After each poll, calls `on_standing` for each hold
  // that it has found. Errors: the store's; an outage only if it lasts for `longest_outage`, or to the end of
  // --wait.
  Status wait(const std::function<void(const WatchedHold&)>& on_standing,
              Duration longest_outage = Duration::max());

  const std::vector<WatchedHold>& holds() const { return holds_; }
  const LockName& lock_of(const WatchedHold& hold) const { return locks_[hold.place]; }
  bool are_all_over() const;
  Duration waited() const { return BootClock::now() - begun_; }

  // For a hold that is over: a warning if the hold was not released, so that its work may still run.
  std::optional<Warning> doubt_about(const WatchedHold& hold) const;

 private:
  Status poll();
  static void update(std::span<WatchedHold> holds, const LockState& state, Instant sent);
  bool may_come_back(const WatchedHold& hold) const;
  bool has_vanished(const WatchedHold& hold) const;
  void await_log();
  void read_log();

  const Context& context_;
  std::vector<LockName> locks_;
  const KeptConnection connection_{*context_.store};
  const Instant begun_ = BootClock::now();
  std::int64_t seen_wall_ms_ = INT64_MAX;  // when the holders were read, by the store's clock
  bool awaits_forgotten_ = false;
  bool can_read_log_ = false;
  bool has_log_ = false;            // the log since then could be read
  std::vector<WatchedHold> holds_;  // in the order of their locks
};

}  // namespace klock
