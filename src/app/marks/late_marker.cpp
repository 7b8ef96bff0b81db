// SPDX-License-Identifier: MIT
#include "app/marks/late_marker.hpp"

#include <algorithm>
#include <utility>

namespace klock {
namespace {

// A try that is under way when the store returns sends its first packet again within half of its time. The
// waiters' time covers that, a pause and a login.
constexpr Duration k_marker_try = std::chrono::seconds(5);
constexpr Duration k_least_patience = std::chrono::minutes(10);
constexpr Duration k_marker_pause = Milliseconds(500);
constexpr Duration k_time_for_marker = std::chrono::seconds(5);

// The lease may be shorter than the time for the marker, and an expired hold would count as a failed run.
void renew_until(LockStore& store, Claim claim, Instant end, Interrupt interrupt) {
  claim.reclaim = false;  // an attached hold lacks the fence
  const Duration interval = renewal_interval(claim.ttl);
  const auto hold = store.attach(std::move(claim));
  while (BootClock::now() + interval < end && sleep_until(BootClock::now() + interval, interrupt))
    static_cast<void>(hold->renew(end, interrupt));
}

}  // namespace

MarkerPatience::MarkerPatience(const Settings& settings, Instant lease_end, bool is_signalled)
    : limit_(BootClock::now() + std::max(k_least_patience, settings.wait.value.value_or(Duration()))),
      after_signal_(lease_end) {
  if (settings.if_unavailable.value == IfUnavailable::wait && !settings.wait.value) limit_ = k_never;
  if (is_signalled) on_signal();
}

bool MarkerPatience::take_signals(SignalReader& signals) {
  bool has_come = false;
  while (const auto signal = signals.take()) has_come |= ends_waiting(static_cast<int>(signal->ssi_signo));
  if (has_come) on_signal();
  return has_come;
}

Status write_late_marker(LockStore& store, const Claim& claim, MarkerPatience& patience, Instant least,
                         SignalReader& signals) {
  KLOCK_TRY(markers, store.markers());
  const Interrupt interrupt{signals.fd()};
  Status written = failure(ErrorKind::unreachable, "the store has not confirmed it in time");
  for (;; sleep_until(BootClock::now() + k_marker_pause, interrupt)) {
    patience.take_signals(signals);
    const Instant limit = std::max(least, patience.limit());
    if (BootClock::now() >= limit) return written;
    written = markers->add_markers({{claim}}, std::min(limit, BootClock::now() + k_marker_try), interrupt);
    if (written || (!is_transient(written.error().kind) && !is_raised(interrupt))) return written;
  }
}

Error missing_mark(const std::string& why, const std::string& command) {
  return {ErrorKind::unmarked, "the command has succeeded, but its mark may be missing: " + why,
          "so that the work is not repeated, set the mark with: " + command};
}

Status await_late_marker(LockStore& store, const Claim& claim, Instant limit, Instant deadline,
                         Interrupt interrupt) {
  // A user who may not inspect the lock waits in any case.
  const auto state = store.inspect(claim.lock, deadline, interrupt);
  if (!state && is_transient(state.error().kind)) return Unexpected(state.error());
  const bool may_be_ours = !state || std::ranges::count(state->holders, claim.token.id(), &Holder::id) > 0;
  if (!may_be_ours && !state->holders.empty() && state->holders.front().expires_in > k_time_for_marker)
    return {};
  const Instant end = std::min(limit, BootClock::now() + k_time_for_marker);
  // A grant that we have not claimed has no fence, and no lease to renew.
  const auto is_our_lease = [&](const Holder& holder) {
    return holder.id == claim.token.id() && holder.fence != 0;
  };
  if (state && std::ranges::any_of(state->holders, is_our_lease)) renew_until(store, claim, end, interrupt);
  sleep_until(end, interrupt);
  if (!may_be_ours || claim.once->replaces || is_raised(interrupt)) return {};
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
