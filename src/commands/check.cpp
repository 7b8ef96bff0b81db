// SPDX-License-Identifier: MIT
// `klock check`: tells whether a script still has its hold.
#include "app/nesting/script_hold.hpp"
#include "commands/commands.hpp"
#include "config/values/duration.hpp"
#include "util/exit_status.hpp"

#include <algorithm>

namespace klock {
namespace {

Result<int> check_hold(const ScriptHold& held) {
  KLOCK_TRY(renewal, held.hold->confirm(held.context.deadline(), {}));
  const auto* confirmed = std::get_if<Renewed>(&renewal);
  if (confirmed == nullptr) return held.refuse_quietly(why_over(renewal));
  // After a stop request the lock can be lost at any moment.
  if (confirmed->stop) return held.refuse_quietly(describe_stop(*confirmed->stop));
  if (confirmed->deadline == k_never) return k_exit_ok;
  const Duration left = std::chrono::floor<Milliseconds>(confirmed->deadline - BootClock::now());
  if (left > Duration::zero() && left >= held.request.left) return k_exit_ok;
  return held.refuse_quietly("the lease has " + format_duration(std::max(left, Duration::zero())) +
                             " left, less than " + format_duration(held.request.left));
}

}  // namespace

int check(const HoldingRequest& request) {
  return with_script_hold(request, "check", check_hold);
}

}  // namespace klock
