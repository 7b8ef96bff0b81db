// SPDX-License-Identifier: MIT
#include "app/marks/late_mark.hpp"

#include "app/holds/held_locks.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr Duration k_mark_try = std::chrono::seconds(5);
constexpr Duration k_time_for_mark = std::chrono::seconds(5);

}  // namespace

Error missing_mark(const std::string& why, const std::string& command) {
  return {ErrorKind::unmarked, "the command has succeeded, but its mark may be missing: " + why,
          "so that the work is not repeated, set the mark with: " + command};
}

Status await_late_mark(LockStore& store, const Claim& claim, Instant limit, Instant deadline,
                       Interrupt interrupt) {
  // A user who may not inspect the lock waits in any case.
  const auto state = store.inspect(claim.lock, deadline, interrupt);
  if (!state && is_transient(state.error().kind)) return Unexpected(state.error());
  const bool may_be_ours = !state || std::ranges::count(state->holders, claim.token.id(), &Holder::id) > 0;
  if (!may_be_ours && !state->holders.empty() && state->holders.front().expires_in > k_time_for_mark)
    return {};
  const Instant end = std::min(limit, BootClock::now() + k_time_for_mark);
  // A grant that we have not claimed has no fence, and no lease to renew.
  const auto is_our_lease = [&](const Holder& holder) {
    return holder.id == claim.token.id() && holder.fence != 0;
  };
  // The lease may be shorter than this wait, and an expired hold would count as a failed run.
  const Instant now = BootClock::now();
  HeldLocks granted(store, {claim}, {now, lease_deadline(now, claim.ttl)});
  if (state && std::ranges::any_of(state->holders, is_our_lease)) static_cast<void>(granted.keep_leases());
  sleep_until(end, interrupt);
  granted.stop_renewing();
  if (!may_be_ours || claim.once->replaces || is_raised(interrupt)) return {};
  // A server that was frozen has granted an attempt of ours from the outage, and a holder looks for no
  // mark.
  KLOCK_TRY(marks, store.marks());
  const Instant until = BootClock::now() + k_mark_try;
  KLOCK_TRY(mark, marks->mark(claim.lock, claim.once->key, until));
  if (mark)
    KLOCK_CHECK(
        store.attach(claim)->release({EventKind::gave_up, "the work was done meanwhile"}, until, interrupt));
  return {};
}

}  // namespace klock
