// SPDX-License-Identifier: MIT
// How far a batch has come, as one invocation of `klock each` sees it: the counts, the estimate of the end,
// and the recounts (tally.hpp) that keep both up to date. It has no say in which items start. Pure.
#pragma once

#include "app/each/list/schedule_limits.hpp"
#include "app/each/list/tally.hpp"
#include "app/reports/pace.hpp"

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

// A recount is due every five to ten seconds.
class Progress {
 public:
  Progress(std::size_t items, const ScheduleLimits& limits) : size_(items), limits_(limits), tally_(items) {}

  Tally& tally() { return tally_; }
  const Tally& tally() const { return tally_; }
  ItemCounts counts() const;
  bool has_most_failures() const { return limits_.most_failures && failed_here_ >= *limits_.most_failures; }
  std::optional<Estimate> estimate() const;  // in boot_ms()
  Instant next_recount() const { return next_recount_; }

  void on_all_marks_read(Instant now);
  // An inspection has found `invocations`, or with `is_shared` cannot rule out others. If it `is_complete`,
  // it has covered every item without a mark.
  void on_inspected(std::size_t invocations, bool is_shared, bool is_complete, Instant now);
  // `oldest_success` is that of Flushes.
  void on_end(ItemIndex item, ItemEnd end, std::optional<Instant> oldest_success, Instant now);

  // See the functions of Schedule.
  Items begin_recount(Instant now);
  void on_recount(const std::vector<bool>& marked, Instant now);
  void put_off_recount(Instant time);

 private:
  void plan_recount(Instant time, Duration pause);
  void note_counts(bool are_complete, Instant now);

  const std::size_t size_;
  const ScheduleLimits limits_;
  Tally tally_;
  Pace pace_;
  std::size_t done_here_ = 0, failed_here_ = 0;
  std::size_t invocations_ = 1;
  bool is_shared_ = false;
  Duration mark_delay_{};  // from the success of our last marked item to its mark
  Instant earliest_recount_ = k_never, next_recount_ = k_never;
};

}  // namespace klock
