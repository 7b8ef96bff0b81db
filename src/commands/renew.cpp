// SPDX-License-Identifier: MIT
// `klock renew`: extends the lease of a script's hold.
#include "app/nesting/hold_advice.hpp"
#include "app/nesting/script_hold.hpp"
#include "commands/commands.hpp"
#include "config/values/duration.hpp"
#include "util/exit_status.hpp"

namespace klock {
namespace {

// Returns the end of the lease if the user has given no --ttl, and so cannot mean to shorten the lease.
std::optional<Instant> end_to_keep(const ScriptHold& held, Instant deadline) {
  if (held.context.settings.ttl.origin == Origin::flag) return std::nullopt;
  const auto state = held.hold->confirm(deadline, {});
  const auto* const before = state ? std::get_if<Renewed>(&*state) : nullptr;
  return before != nullptr ? std::optional(before->deadline) : std::nullopt;
}

Result<int> renew_hold(const ScriptHold& held) {
  const Instant deadline = held.context.deadline();
  const std::optional<Instant> old_end =
      end_to_keep(held, BootClock::now() + held.context.settings.store_timeout.value / 2);
  KLOCK_TRY(renewal, held.hold->renew(deadline, {}));
  const auto* renewed = std::get_if<Renewed>(&renewal);
  if (renewed == nullptr) {
    std::string hint = "a lost lease has to be acquired anew";
    if (std::holds_alternative<NotMine>(renewal) && held.token.fallback == Fallback::none)
      hint += "; " + advise_without_token(held.context, held.request, held.lock).hint;
    return held.refuse(why_over(renewal), hint);
  }
  if (old_end && *old_end - renewed->deadline > held.context.settings.ttl.value / 2)
    held.tell(
        "warning: the lease is now shorter, and ends in " + format_duration(held.context.settings.ttl.value),
        "give renew a --ttl too");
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
