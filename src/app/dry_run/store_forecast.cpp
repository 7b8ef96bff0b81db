// SPDX-License-Identifier: MIT
#include "app/dry_run/store_forecast.hpp"

#include "app/dry_run/lock_forecast.hpp"
#include "app/locking/fallback.hpp"
#include "app/lookup/flock_state.hpp"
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
Result<Forecast> forecast_claims(const Context& context, const Start& start,
                                 const std::vector<LockState>& states, const std::optional<Mark>& mark) {
  const Plan& plan = start.plan;
  const auto purpose =
      start.kind == k_flock_run ? SelfDeadlockCheck::Purpose::flock : SelfDeadlockCheck::Purpose::run;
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

// `context` is that of the gate, or of a fallback.
Result<Forecast> ask_for_forecast(const Context& context, Gate& gate, DryRunReport& report, bool has_file) {
  Start& start = gate.start();
  const Plan& plan = start.plan;
  auto states = read_planned_locks(context, report);
  const bool is_hidden =
      !states && states.error().kind == ErrorKind::refused && context.store->capabilities().may_hide_locks;
  if (!is_hidden) KLOCK_CHECK(states);
  KLOCK_CHECK(check_planned_access(context, plan));
  KLOCK_TRY(mark, read_mark(context, plan.claims.front()));
  start.mark = mark;
  if (report.once) report.completed = mark.has_value();
  KLOCK_CHECK(gate.pass(mark ? Stage::mark : Stage::held));
  if (is_hidden) return Forecast{Forecast::Action::unknown, states.error().what};
  if (has_file) keep_only_other_hosts(states->front());
  return forecast_claims(context, start, *states, mark);
}

}  // namespace

std::vector<LockName> planned_locks(const Plan& plan) {
  if (plan.pool) return plan.pool->items();
  std::vector<LockName> locks;
  for (const Claim& claim : plan.claims) locks.push_back(claim.lock);
  return locks;
}

Result<Forecast> forecast_in_store(Gate& gate, DryRunReport& report, bool has_file) {
  const Context& context = gate.start().context;
  const Status checked = gate.pass(Stage::store);
  auto forecast = checked ? ask_for_forecast(context, gate, report, has_file) : Unexpected(checked.error());
  if (forecast || !is_transient(forecast.error().kind)) return forecast;
  const Settings& settings = context.settings;
  const std::string outage = forecast.error().what + "; --if-unavailable ";
  if (settings.if_unavailable.value == IfUnavailable::wait)
    return Forecast{Forecast::Action::wait, outage + "waits for the store"};
  if (!wants_fallback(settings) || gate.start().request.once ||
      forecast.error().kind != ErrorKind::unreachable)
    return forecast;
  if (settings.if_unavailable.value == IfUnavailable::run)
    return Forecast{Forecast::Action::run, outage + "goes on without a lock"};
  // The report shows the configured store, whose states stay unknown.
  DryRunReport of_host = report;
  KLOCK_TRY(local,
            ask_for_forecast({settings, context.say, open_host_store(context)}, gate, of_host, has_file));
  add_reason(local, outage + "takes the lock of this host alone");
  return local;
}

}  // namespace klock
