// SPDX-License-Identifier: MIT
#include "app/flock/queued_reader.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr Duration k_readers_patience = std::chrono::seconds(10);
constexpr Duration k_time_to_inspect = std::chrono::seconds(1);

bool has_reader_from_before_queue(const LockState& state) {
  if (state.waiters.empty() || !state.waiters.front().waiting) return false;
  return std::ranges::any_of(state.holders, [&](const Holder& holder) {
    return holder.shares && !holder.cooldown && holder.held >= state.waiters.front().waiting;
  });
}

}  // namespace

bool QueuedReader::should_pass(LockStore& store, const LockName& lock, Busy& busy) {
  if (!busy.holder || !busy.holder->shares) return false;
  const Instant now = BootClock::now();
  const bool is_due = next_check_ && now >= *next_check_;
  if (is_due || !next_check_) next_check_ = now + k_readers_patience;
  busy.retry_at = std::min(busy.retry_at, *next_check_);
  return is_due &&
         has_reader_from_before_queue(store.inspect(lock, now + k_time_to_inspect, {}).value_or(LockState{}));
}

}  // namespace klock
