// SPDX-License-Identifier: MIT
// `klock renew`: extends the lease of a script's hold.
#include "app/nesting/hold_advice.hpp"
#include "app/nesting/script_hold.hpp"
#include "commands/commands.hpp"
#include "util/exit_status.hpp"

namespace klock {
namespace {

Result<int> renew_hold(const ScriptHold& held) {
  KLOCK_TRY(renewal, held.hold->renew(store_deadline(held.context.settings), {}));
  const auto* renewed = std::get_if<Renewed>(&renewal);
  if (renewed == nullptr) {
    std::string hint = "a lost lease has to be acquired anew";
    if (std::holds_alternative<NotMine>(renewal) && held.token.fallback == Fallback::none)
      hint += "; " + advise_without_token(held.context, held.request, held.lock).hint;
    return held.refuse(why_over(renewal), hint);
  }
  if (renewed->stop && !renewed->stop->released)
    held.context.say.tell(held.message(describe_stop(*renewed->stop),
                                       "klock release " + held.request.name + " releases the lock"));
  return k_exit_ok;
}

}  // namespace

int renew(const HoldingRequest& request) {
  return with_script_hold(request, "renew", renew_hold);
}

}  // namespace klock
