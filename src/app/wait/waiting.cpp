// SPDX-License-Identifier: MIT
#include "app/wait/waiting.hpp"

#include "holder/hold_label.hpp"
#include "holder/identity.hpp"
#include "output/human_time.hpp"
#include "proc/process_facts.hpp"
#include "util/exit_status.hpp"

#include <unistd.h>

#include <algorithm>
#include <utility>

namespace klock {
namespace {

constexpr Duration k_reconnect = std::chrono::seconds(30);
constexpr Duration k_time_for_release = std::chrono::seconds(1);

std::string time_left(const Busy& busy) {
  if (!busy.holder || !busy.holder->expires_in) return {};
  return " for " + human_duration(*busy.holder->expires_in) + " more";
}

// A keeper releases only after its script has ended. Whoever has waited for the script expects a free lock.
bool await_keeper_of_ended_script(const Busy& busy) {
  if (!busy.holder || !is_from_here(busy.holder->who) ||
      !has_ended({.pid = busy.holder->who.pid, .name = {}}))
    return false;
  const Instant limit = BootClock::now() + k_time_for_release;
  for (const pid_t keeper : all_keepers())
    for (const std::string& id : {busy.holder->id, id_for_deferred_release(busy.holder->id)})
      if (has_hold_label(keeper, id)) return await_end_of_label(keeper, id, limit);
  // The keeper may have released since the store has answered. A needless attempt would count in the
  // statistics, and neither a run nor a cooldown has a keeper.
  return !busy.holder->who.has_result && !busy.cooldown && !busy.holder->cooldown;
}

std::string why_no_wait(const Setting<std::optional<Duration>>& wait) {
  if (wait.origin == Origin::flag) return "without " + wait.source() + " it waits";
  return "it does not wait because of " + (wait.from_file() ? "'" + wait.typed + "' in " : "") + wait.where;
}

std::string advice_for_pause(const Context& context, const Pause& pause, IgnorePause option) {
  std::string resume = "'" + context.command("resume") + "' ends the pause";
  if (pause.binds_all_users) {
    resume += ", if root runs it";
    if (option == IgnorePause::is_given)
      resume += "; --ignore-pause passes only a pause that this user has set";
  } else if (option == IgnorePause::is_given) {
    resume += "; --ignore-pause passes only a pause that was there at the start";
  } else if (option == IgnorePause::would_help && isatty(STDERR_FILENO) == 1) {
    // A mail from cron must not lead anybody to put the option into the crontab.
    resume += ", and --ignore-pause starts only this line";
  }
  return resume;
}

}  // namespace

WaitPolicy wait_policy(const Settings& settings, Instant begun) {
  WaitPolicy policy;
  policy.wait = settings.wait.value != Duration::zero();
  if (settings.wait.value) policy.limit = begun + *settings.wait.value;
  if (policy.limit - begun > std::chrono::seconds(1)) policy.ask_own_from = begun + k_short_wait;
  policy.first_contact = settings.store_timeout.value;
  policy.reconnect = std::max(k_reconnect, settings.ttl.value);
  policy.waits_for_store = settings.if_unavailable.value == IfUnavailable::wait;
  // A host that came later than that might repeat a job that another host has just done.
  const Duration min_hold = settings.min_hold.value;
  policy.limit_without_wait =
      begun + std::min(settings.ttl.value, min_hold > Duration::zero() ? min_hold / 2 : Duration::max());
  policy.await_release = await_keeper_of_ended_script;
  return policy;
}

std::string busy_text(const Busy& busy) {
  if (busy.pause) return describe_pause(*busy.pause);
  if (busy.full && busy.ahead > 0)
    return "busy: " + std::to_string(busy.ahead) + (busy.ahead == 1 ? " is" : " are") + " waiting already";
  if (busy.cooldown) return "busy: nobody runs, but --min-hold keeps the name taken" + time_left(busy);
  if (busy.holder) return "busy, held by " + describe_holder(*busy.holder);
  if (busy.reclaim_end > BootClock::now())
    return "busy: the store has lost data, so its holder gets time to reclaim it";
  return busy.ahead > 0 ? "busy: earlier waiters come first" : "busy";
}

void report_busy(const Context& context, const std::string& name, const Busy& busy, bool waited, int status,
                 std::size_t items, IgnorePause option) {
  const std::string what =
      items > 1 && !busy.pause ? "busy: all " + std::to_string(items) + " items are taken" : busy_text(busy);
  const std::string advice = busy.pause            ? advice_for_pause(context, *busy.pause, option)
                             : waited || busy.full ? ""
                                                   : why_no_wait(context.settings.wait);
  status == k_exit_ok ? context.explain(name, what, advice) : context.tell(name, what, advice);
}

ExitResult interruption(int signal) {
  const bool by_dying = signal == SIGINT || signal == SIGQUIT || signal == SIGTERM;
  return {k_exit_signal + signal, by_dying ? signal : 0};
}

ExitResult report_interruption(const Context& context, const std::string& name, SignalReader& signals) {
  const auto signal = signals.take();
  const int number = signal ? static_cast<int>(signal->ssi_signo) : SIGTERM;
  context.explain(name, "interrupted by " + signal_name(number) + " while waiting");
  return interruption(number);
}

bool has_room(const LockState& state, const Claim& claim) {
  if (claim.mode == Mode::exclusive || state.mode == Mode::exclusive || !state.waiters.empty()) return false;
  const auto is_no_reader = [](const Holder& holder) { return holder.in_slot || !holder.shares; };
  return claim.mode == Mode::shared ||
         std::cmp_less(std::ranges::count_if(state.holders, is_no_reader), claim.slots);
}

Busy to_busy(LockState state) {
  Busy busy;
  busy.cooldown = state.occupancy == Occupancy::cooldown;
  busy.ahead = state.waiters.size();
  if (!state.holders.empty()) busy.holder = std::move(state.holders.front());
  return busy;
}

}  // namespace klock
