// SPDX-License-Identifier: MIT
#include "app/each/list/progress.hpp"

#include <algorithm>

namespace klock {
namespace {

// The first recount comes in time for the first report.
constexpr Duration k_first_recount = std::chrono::milliseconds(1800);
constexpr Duration k_recount_interval = std::chrono::seconds(10);
constexpr Duration k_longest_recount = std::chrono::seconds(2);
constexpr Duration k_after_own_item = std::chrono::milliseconds(200);

ItemState state_after(ItemEnd end) {
  if (end == ItemEnd::done || end == ItemEnd::skipped) return ItemState::done;
  if (end == ItemEnd::untried) return ItemState::returning;
  return end == ItemEnd::failed ? ItemState::failed : ItemState::left;
}

}  // namespace

ItemCounts Progress::counts() const {
  const std::size_t done = tally_.count(ItemState::done);
  const std::size_t failed = tally_.count(ItemState::failed);
  const std::size_t running = tally_.count(ItemState::running) + tally_.count(ItemState::succeeded);
  return {done, running, failed, size_ - done - running - failed, done_here_, failed_here_};
}

// This invocation will not wait for the marks of its failed items. The first item has had no delay, so the
// rate alone would promise too much.
std::optional<Estimate> Progress::estimate() const {
  const ItemCounts items = counts();
  const Duration least_gap = limits_.delay / static_cast<Duration::rep>(limits_.max_args);
  return pace_.estimate(items.done + items.running + items.left, is_shared_ ? Duration() : least_gap);
}

void Progress::on_all_marks_read(Instant now) {
  plan_recount(now, k_first_recount);
  note_counts(true, now);
}

void Progress::on_inspected(std::size_t invocations, bool is_shared, bool is_complete, Instant now) {
  invocations_ = invocations;
  is_shared_ = is_shared;
  if (is_complete) put_off_recount(now);
  note_counts(is_complete, now);
}

void Progress::on_end(ItemIndex item, ItemEnd end, std::optional<Instant> oldest_success, Instant now) {
  tally_.set(item, state_after(end));
  if (end == ItemEnd::done) ++done_here_;
  if (end == ItemEnd::failed) ++failed_here_;
  if (!was_taken_in_vain(end) && now >= earliest_recount_)
    next_recount_ = std::min(next_recount_, now + k_after_own_item);
  if (end != ItemEnd::done || !oldest_success) return note_counts(false, now);
  // The wait for the flush would distort the rate.
  mark_delay_ = now - *oldest_success;
  note_counts(!is_shared_, *oldest_success);
}

Items Progress::begin_recount(Instant now) {
  if (!tally_.is_recounting()) {
    tally_.begin_recount(now + k_longest_recount);
    plan_recount(now, k_recount_interval);
  }
  return tally_.items_to_recount();
}

void Progress::on_recount(const std::vector<bool>& marked, Instant now) {
  tally_.on_recount(marked, now);
  // The marks have probably appeared with that of our own item, and have waited as long for their flush.
  note_counts(!tally_.is_recounting(), now - k_after_own_item - mark_delay_);
}

void Progress::put_off_recount(Instant time) {
  tally_.end_recount();
  if (time + k_recount_interval > next_recount_) plan_recount(time, k_recount_interval);
}

// Invocations that have begun together also end even items together, and a count from just before those ends
// would give too low a rate. So in the second half of the pause, the end of an item of ours brings the
// recount on.
void Progress::plan_recount(Instant time, Duration pause) {
  earliest_recount_ = time + pause / 2;
  next_recount_ = time + pause;
}

// Between two recounts, an invocation that is not alone misses most of the others' marks.
void Progress::note_counts(bool are_complete, Instant now) {
  pace_.note(tally_.count(ItemState::done), now);
  if (are_complete) pace_.confirm(invocations_ * limits_.parallel * limits_.max_args);
}

}  // namespace klock
