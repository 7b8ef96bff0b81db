// SPDX-License-Identifier: MIT
#include "app/locking/release_rounds.hpp"

#include <algorithm>

namespace klock {

void release_in_rounds(std::size_t count, Instant limit,
                       const std::function<bool(std::size_t index, Instant until)>& release) {
  const Duration share = (limit - BootClock::now()) / static_cast<int>(count + 1);
  Duration time_per_call = std::clamp<Duration>(share, Milliseconds(20), Milliseconds(1000));
  std::vector<bool> done(count);
  for (std::size_t left = count; left > 0; time_per_call *= 2)
    for (std::size_t i = 0; i < count; ++i) {
      if (done[i] || !release(i, BootClock::now() + (left == 1 ? 3 : 1) * time_per_call)) continue;
      done[i] = true;
      --left;
    }
}

bool needs_another_round(const Result<ReleaseResult>& released, Instant until, Instant limit) {
  return !released && until < limit && (is_transient(released.error().kind) || BootClock::now() >= until);
}

Result<ReleaseResult> ReleaseCutoff::release(Hold& hold, const HoldEnd& how, Instant deadline) const {
  if (deadline <= time) return hold.release(how, deadline, {});
  if (BootClock::now() < time) {
    auto released = hold.release(how, time, {});
    if (!needs_another_round(released, time, deadline)) return released;
    sleep_until(time, {});
  }
  if (is_raised(signal)) return ReleaseResult{Released::interrupted};
  return hold.release(how, deadline, signal);
}

void release_unused(const std::vector<Hold*>& holds, Instant limit, const std::string& why,
                    const ReleaseCutoff& cutoff) {
  release_in_rounds(holds.size(), std::min(limit, cutoff.time), [&](std::size_t index, Instant until) {
    Hold& hold = *holds[holds.size() - 1 - index];
    const auto released = cutoff.release(hold, {EventKind::gave_up, why}, std::min(until, limit));
    return !needs_another_round(released, until, limit);
  });
}

}  // namespace klock
