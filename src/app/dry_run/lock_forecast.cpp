// SPDX-License-Identifier: MIT
#include "app/dry_run/lock_forecast.hpp"

#include "app/locking/overdue.hpp"
#include "app/wait/waiting.hpp"
#include "config/values/duration.hpp"

#include <algorithm>

namespace klock {
namespace {

// Whether `claim` would get in through the hold of a caller.
Result<bool> would_join(const Claim& claim, const LockState& state) {
  const auto own = std::ranges::find_if(state.holders, [&](const Holder& holder) {
    return !holder.cooldown && is_among({holder}, claim.ancestors);
  });
  if (own == state.holders.end()) return false;
  if (!own->shares || claim.mode == Mode::shared) return true;
  const Mode held = own->in_slot ? Mode::slots : Mode::shared;
  if (claim.mode != held) return asks_for_more(held, claim.mode);
  if (state.slots != 0 && state.slots != claim.slots) return other_slots(state.slots, claim.slots);
  return true;
}

Result<bool> would_be_admitted(const Claim& claim, const LockState& state) {
  if (state.occupancy == Occupancy::free) return state.waiters.empty();
  if (claim.mode == Mode::slots && state.slots != 0 && state.slots != claim.slots)
    return other_slots(state.slots, claim.slots);
  return has_room(state, claim);
}

// `states` are those of the claim's lock, or of the items of its pool.
std::optional<Pause> pause_in_the_way(const Context& context, const Claim& claim,
                                      const std::vector<LockState>& states) {
  if (std::ranges::all_of(states, [](const LockState& state) { return state.pause.has_value(); }))
    return states.front().pause;
  if (states.front().lock.key == claim.lock.key) return std::nullopt;
  return context.store->inspect(claim.lock, context.deadline(), {}).value_or(LockState{}).pause;
}

}  // namespace

Result<Forecast> forecast_attempt(const Context& context, const Claim& claim,
                                  const std::vector<LockState>& states, SelfDeadlockCheck::Purpose purpose) {
  const bool is_pool = states.size() > 1;
  for (const LockState& state : states) {
    KLOCK_TRY(joins, would_join(claim, state));
    if (joins) return Forecast{Forecast::Action::run, "its caller holds " + state.lock.name};
  }
  if (const auto pause = pause_in_the_way(context, claim, states))
    return Forecast{Forecast::Action::give_up, claim.lock.name + " is " + describe_pause(*pause)};
  for (const LockState& state : states) {
    KLOCK_TRY(admitted, would_be_admitted(claim, state));
    if (admitted && !state.pause)
      return Forecast{Forecast::Action::run, is_pool ? "it would take " + state.lock.name : ""};
  }
  SelfDeadlockCheck own(purpose, {});
  for (const LockState& state : states) {
    std::vector claims{claim};
    claims.front().lock = state.lock;
    if (!own.is_in_the_way(context, claims.front(), to_busy(state))) continue;
    // A token is adopted only once, which ends the recursion.
    if (own.adopt(context, claims)) return forecast_attempt(context, claims.front(), states, purpose);
    return Forecast{Forecast::Action::give_up, state.lock.name + " is busy: " + k_held_by_caller};
  }
  const std::string why = is_pool ? "all " + std::to_string(states.size()) + " items are taken"
                                  : states.front().lock.name + " is " + busy_text(to_busy(states.front()));
  return forecast_wait(context, claim, states, why);
}

Forecast forecast_wait(const Context& context, const Claim& claim, const std::vector<LockState>& states,
                       const std::string& why) {
  const auto is_replaceable = [](const Holder& holder) { return holder.who.replaceable && !holder.cooldown; };
  if (claim.who.replaceable && std::ranges::any_of(states.front().holders, is_replaceable))
    return {Forecast::Action::wait, why + "; --replace would stop that holder"};
  const auto is_overdue = [&](const LockState& state) { return Overdue().check(context, state, claim.mode); };
  if (const Duration limit = context.settings.overdue.value;
      limit != Duration::zero() && std::ranges::all_of(states, is_overdue))
    return {Forecast::Action::give_up, why + "; overdue after " + format_duration(limit)};
  const std::optional<Duration>& wait = context.settings.wait.value;
  if (wait == Duration::zero()) return {Forecast::Action::give_up, why};
  if (claim.max_waiters && states.front().waiters.size() >= *claim.max_waiters)
    return {Forecast::Action::give_up, why + "; --max-waiters is reached"};
  return {Forecast::Action::wait, why + (wait ? "; for at most " + format_duration(*wait) : "")};
}

}  // namespace klock
