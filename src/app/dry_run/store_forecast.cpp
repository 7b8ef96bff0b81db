// SPDX-License-Identifier: MIT
#include "app/dry_run/store_forecast.hpp"

#include "app/dry_run/lock_forecast.hpp"
#include "app/locking/fallback.hpp"
#include "app/lookup/flock_state.hpp"
#include "app/marks/other_marks.hpp"
#include "app/marks/typed_spelling.hpp"
#include "holder/identity.hpp"

#include <algorithm>
#include <map>

namespace klock {
namespace {

Result<std::vector<LockState>> read_planned_locks(const Context& context, DryRunReport& report) {
  std::vector<LockState> states;
  for (DryRunReport::Lock& lock : report.locks) {
    KLOCK_TRY(state, inspect_lock(*context.store, lock.name, context.deadline(), {}));
    lock.state = state.occupancy;
    states.push_back(std::move(state));
  }
  return states;
}

Result<std::optional<Mark>> read_mark(const Context& context, const Claim& claim) {
  if (!claim.once) return std::nullopt;
  return find_mark(*context.store, claim.lock, *claim.once, context.deadline());
}

Status check_planned_access(const Context& context, const Plan& plan) {
  for (Claim claim : plan.claims) {
    if (plan.pool) claim.lock = plan.pool->items().front();
    KLOCK_CHECK(context.store->diagnostics().check_access(claim, context.deadline(), {}));
  }
  return {};
}

void keep_only_other_hosts(LockState& state) {
  std::erase_if(state.holders, [](const Holder& holder) { return is_from_here(holder.who); });
  state.waiters.clear();
  if (state.holders.empty()) state.occupancy = Occupancy::free;
}

// A run takes its locks in the order of their keys, so the first lock that it does not get decides.
Result<Forecast> forecast_claims(const Context& context, const Plan& plan,
                                 const std::vector<LockState>& states, const std::optional<Mark>& mark) {
  const auto purpose = plan.is_for_file ? SelfDeadlockCheck::Purpose::flock : SelfDeadlockCheck::Purpose::run;
  if (plan.pool) return forecast_attempt(context, plan.claims.front(), states, purpose);
  std::map<std::string, std::size_t> order;
  for (std::size_t i = 0; i < plan.claims.size(); ++i) order[plan.claims[i].lock.key] = i;
  Forecast all;
  for (const auto& [key, i] : order) {
    const Claim& claim = plan.claims[i];
    if (claim.once && mark)
      return Forecast{Forecast::Action::skip, claim.once->typed + " was " + describe_mark(*mark)};
    KLOCK_TRY(one, forecast_attempt(context, claim, {states[i]}, purpose));
    if (one.action != Forecast::Action::run) return one;
    add_reason(all, one.reason);
  }
  return all;
}

Result<Forecast> ask_for_forecast(const Context& context, const Plan& plan, DryRunReport& report,
                                  bool has_file) {
  auto states = read_planned_locks(context, report);
  const bool is_hidden =
      !states && states.error().kind == ErrorKind::refused && context.store->capabilities().may_hide_locks;
  if (!is_hidden) KLOCK_CHECK(states);
  KLOCK_CHECK(check_planned_access(context, plan));
  KLOCK_TRY(mark, read_mark(context, plan.claims.front()));
  if (mark) KLOCK_CHECK(check_mark_of_run(*mark, plan.work));
  if (report.once) report.completed = mark.has_value();
  if (report.once && !mark)
    KLOCK_CHECK(check_other_marks(context, plan.claims.front().lock, *plan.claims.front().once));
  if (is_hidden) return Forecast{Forecast::Action::unknown, states.error().what};
  if (has_file) keep_only_other_hosts(states->front());
  return forecast_claims(context, plan, *states, mark);
}

}  // namespace

std::vector<LockName> planned_locks(const Plan& plan) {
  if (plan.pool) return plan.pool->items();
  std::vector<LockName> locks;
  for (const Claim& claim : plan.claims) locks.push_back(claim.lock);
  return locks;
}

Result<Forecast> forecast_in_store(const Context& context, const Plan& plan, DryRunReport& report,
                                   bool has_file) {
  const Status checked = plan.move_check ? plan.move_check->run({}) : Status();
  auto forecast = checked ? ask_for_forecast(context, plan, report, has_file) : Unexpected(checked.error());
  if (forecast || !is_transient(forecast.error().kind)) return forecast;
  const Settings& settings = context.settings;
  const std::string outage = forecast.error().what + "; --if-unavailable ";
  if (settings.if_unavailable.value == IfUnavailable::wait)
    return Forecast{Forecast::Action::wait, outage + "waits for the store"};
  if (!wants_fallback(settings) || plan.claims.front().once ||
      forecast.error().kind != ErrorKind::unreachable)
    return forecast;
  if (settings.if_unavailable.value == IfUnavailable::run)
    return Forecast{Forecast::Action::run, outage + "goes on without a lock"};
  // The report shows the configured store, whose states stay unknown.
  DryRunReport of_host = report;
  KLOCK_TRY(local,
            ask_for_forecast({settings, context.say, open_host_store(context)}, plan, of_host, has_file));
  add_reason(local, outage + "takes the lock of this host alone");
  return local;
}

}  // namespace klock
