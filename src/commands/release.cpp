// SPDX-License-Identifier: MIT
// `klock release`: ends a script's hold.
#include "app/nesting/deferred_release.hpp"
#include "app/nesting/hold_advice.hpp"
#include "app/nesting/script_hold.hpp"
#include "app/script/release_notice.hpp"
#include "app/script/script_keeper.hpp"
#include "commands/commands.hpp"
#include "holder/hold_label.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "util/exit_status.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

// Returns false if the keeper, or its guard, still has the hold label `id` after the time that it may need to
// stop a step and to release.
bool await_keeper(const ProcessHandle& keeper, const std::string& id, const ScriptHold& held) {
  const Instant limit = held.context.deadline() + held.context.settings.kill_after.value;
  return await_end_of_label(keeper.pid(), id, limit, keeper.fd());
}

// Whether we were called by a non-interactive shell that may have left a step of the hold `id`: it has
// another live child, it has run su, or its session has another process of that hold. An orphan is not always
// found below our ancestors: under `docker exec`, process 1 adopts it, and is not one of them.
bool may_have_step(const std::string& id) {
  const std::vector<ProcessFacts> callers = ancestor_processes();
  const auto is_caller = [&](pid_t pid) {
    return pid == getpid() || std::ranges::count(callers, pid, &ProcessFacts::pid) > 0;
  };
  // A trap may call us through timeout(1), or any other program.
  const auto shell = std::ranges::find_if(callers, [&](const ProcessFacts& one) {
    return is_shell(one) || !(is_wrapper(one) || runs_under_hold(one.pid, id));
  });
  if (shell == callers.end() || !is_shell(*shell) || is_interactive_shell(*shell)) return false;
  if (std::ranges::any_of(child_processes(*shell), [&](const ProcessFacts& child) {
        return !is_caller(child.pid) && child.state != 'Z';
      }))
    return true;
  if (has_steps_in_other_sessions(id)) return true;
  const pid_t session = getsid(0);
  return std::ranges::any_of(all_processes(), [&](pid_t pid) {
    return getsid(pid) == session && !is_caller(pid) && runs_under_hold(pid, id);
  });
}

// If the keeper has died, waits until its guard has stopped the step. Returns true if the step still runs, so
// that the hold has to stay.
bool is_left_to_guard(const ScriptHold& held) {
  const std::string id = held.token.token.id();
  const auto guard = guard_without_keeper(id);
  if (!guard || await_keeper(*guard, id_for_keeper_guard(id), held)) return false;
  held.tell("a step of the script still runs", "the lock ends with its lease");
  return true;
}

// Leaves the release to the keeper if a step may still run. A trap may call us while the step that it has
// interrupted still runs, during a forced release or after a signal to the shell, and only the keeper knows
// that step. We suspect such a step if a forced release is under way, or if may_have_step(). Returns
// false if we suspect no step, or find no keeper on this host. Otherwise asks the keeper to release, waits a
// limited time for that, and returns true even if the keeper has not released yet. A repeated release leaves
// the hold to a keeper that has answered the first.
bool release_through_keeper(const ScriptHold& held, const Renewal& renewal) {
  const auto* state = std::get_if<Renewed>(&renewal);
  if (state == nullptr || !(state->stop ? !state->stop->released : may_have_step(held.token.token.id())))
    return false;
  const std::vector<ProcessHandle> keepers = end_keepers(held.token.token.id());
  if (keepers.empty()) return is_release_deferred(held.token.token.id()) || is_left_to_guard(held);
  if (!await_keeper(keepers.front(), held.token.token.id(), held))
    held.tell("a step of the script still runs", "the lock is released when that step has ended");
  return true;
}

Result<int> release_hold(const ScriptHold& held) {
  if (held.token.fallback == Fallback::unlocked)
    for (const ProcessHandle& keeper : end_keepers(held.token.token.id()))
      await_keeper(keeper, held.token.token.id(), held);
  // The release is tried even if the confirmation fails. Both share one deadline then.
  Instant deadline = held.context.deadline();
  const auto state = held.hold->confirm(deadline, {});
  if (state) {
    if (release_through_keeper(held, *state)) return k_exit_ok;
    deadline = held.context.deadline();
  }
  const bool is_late = BootClock::now() >= deadline;
  auto outcome = held.hold->release({EventKind::gave_up, "klock release"}, deadline, {});
  // A request that had no time says nothing about the cause.
  if (!outcome && is_late) KLOCK_CHECK(state);
  KLOCK_TRY(released, std::move(outcome));
  if (released.status == Released::done) return k_exit_ok;
  if (const auto still = held.hold->confirm(held.context.deadline(), {});
      still && std::holds_alternative<Renewed>(*still))
    return held.refuse("this token belongs to a run that has joined the hold",
                       "that run leaves the hold when its command ends");
  if (held.token.fallback == Fallback::none)
    if (const HoldAdvice advice = advise_without_token(held.context, held.request, held.claim.lock);
        !advice.holder.empty())
      return held.refuse("the lock is not held with this token, but by " + advice.holder, advice.hint);
  return held.refuse(released.status == Released::gone ? "nothing is held with this token"
                                                       : "the lock is not held with this token",
                     "for another hold, pass its token with --token or --token-file");
}

}  // namespace

int release(const HoldingRequest& request) {
  return with_script_hold(request, "release", release_hold, send_release_notice);
}

}  // namespace klock
