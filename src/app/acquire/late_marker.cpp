// SPDX-License-Identifier: MIT
#include "app/acquire/late_marker.hpp"

#include <algorithm>

namespace klock {
namespace {

// A try that is under way when the store returns sends its first packet again within half of its time. The
// waiters' time covers that, a pause and a login.
constexpr Duration k_marker_try = std::chrono::seconds(5);
constexpr Duration k_marker_pause = Milliseconds(500);
constexpr Duration k_time_for_marker = std::chrono::seconds(5);

}  // namespace

Status write_late_marker(LockStore& store, const Claim& claim, Instant limit, Interrupt interrupt) {
  KLOCK_TRY(markers, store.markers());
  for (;;) {
    Status written = markers->add_marker(claim, std::min(limit, BootClock::now() + k_marker_try), interrupt);
    const Instant again = BootClock::now() + k_marker_pause;
    if (written || !is_transient(written.error().kind) || again >= limit || !sleep_until(again, interrupt))
      return written;
  }
}

Status await_late_marker(LockStore& store, const Claim& claim, Instant limit, Instant deadline,
                         Interrupt interrupt) {
  // A user who may not inspect the lock waits in any case.
  const auto state = store.inspect(claim.lock, deadline, interrupt);
  if (!state && is_transient(state.error().kind)) return Unexpected(state.error());
  const Holder* const holder = state && !state->holders.empty() ? &state->holders.front() : nullptr;
  const bool is_ours = holder != nullptr && holder->id == claim.token.id();
  if (holder != nullptr && !is_ours && holder->expires_in > k_time_for_marker) return {};
  sleep_until(std::min(limit, BootClock::now() + k_time_for_marker), interrupt);
  if (!is_ours) return {};
  // A server that was frozen has granted an attempt of ours from the outage, and a holder looks for no
  // marker.
  KLOCK_TRY(markers, store.markers());
  const Instant until = BootClock::now() + k_marker_try;
  KLOCK_TRY(marker, markers->marker(claim.lock, claim.once->key, until));
  if (marker)
    KLOCK_CHECK(
        store.attach(claim)->release({EventKind::gave_up, "the work was done meanwhile"}, until, interrupt));
  return {};
}

}  // namespace klock
