// SPDX-License-Identifier: MIT
#include "app/flock/queued_reader.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr Duration k_time_to_inspect = std::chrono::seconds(1);

bool has_reader_from_before_queue(const LockState& state) {
  if (state.waiters.empty() || !state.waiters.front().waiting) return false;
  return std::ranges::any_of(state.holders, [&](const Holder& holder) {
    return holder.shares && !holder.cooldown && holder.held >= state.waiters.front().waiting;
  });
}

}  // namespace

bool QueuedReader::should_pass(LockStore& store, const LockName& lock, Busy& busy) {
  if (!busy.holder || !busy.holder->shares || !check_.is_due(busy)) return false;
  const Instant deadline = BootClock::now() + k_time_to_inspect;
  return has_reader_from_before_queue(store.inspect(lock, deadline, {}).value_or(LockState{}));
}

}  // namespace klock
