// SPDX-License-Identifier: MIT
// `klock renew`: extends the lease of a script's hold.
#include "app/nesting/hold_advice.hpp"
#include "app/nesting/script_hold.hpp"
#include "commands/commands.hpp"
#include "config/values/duration.hpp"
#include "util/exit_status.hpp"

namespace klock {
namespace {

// A user who gives no --ttl cannot mean to shorten the hold, so a longer one keeps its end.
Result<Renewal> renew_without_shortening(const ScriptHold& held) {
  const Instant deadline = held.context.deadline();
  const Setting<Duration>& ttl = held.context.settings.ttl;
  if (ttl.origin == Origin::flag) return held.hold->renew(deadline, {});
  KLOCK_TRY(state, held.hold->confirm(deadline, {}));
  const auto* const before = std::get_if<Renewed>(&state);
  const Instant now = BootClock::now();
  if (before == nullptr || before->deadline == k_never) return held.hold->renew(deadline, {});
  if (held.store.capabilities().leases)
    return before->deadline > lease_deadline(now, ttl.value) ? state : held.hold->renew(deadline, {});
  // On this host a renewal also restores what keeps other users out.
  Claim claim = held.claim;
  claim.ttl = std::max(claim.ttl, before->deadline - now);
  return held.store.attach(claim)->renew(deadline, {});
}

Result<int> renew_hold(const ScriptHold& held) {
  KLOCK_TRY(renewal, renew_without_shortening(held));
  const auto* renewed = std::get_if<Renewed>(&renewal);
  if (renewed == nullptr) {
    std::string hint = "a lost lease has to be acquired anew";
    if (std::holds_alternative<NotMine>(renewal) && held.token.fallback == Fallback::none)
      hint += "; " + advise_without_token(held.context, held.request, held.claim.lock).hint;
    return held.refuse(why_over(renewal), hint);
  }
  if (renewed->stop && !renewed->stop->released)
    held.tell(describe_stop(*renewed->stop),
              held.context.command("release", lock_arguments(held.request.name, held.request.key)) +
                  " releases the lock");
  return k_exit_ok;
}

}  // namespace

int renew(const HoldingRequest& request) {
  return with_script_hold(request, "renew", renew_hold);
}

}  // namespace klock
