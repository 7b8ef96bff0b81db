// SPDX-License-Identifier: MIT
#include "app/keeper/process_stop.hpp"

#include "app/keeper/search_turn.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "supervise/process_group.hpp"
#include "supervise/stop_margins.hpp"

#include <unistd.h>

#include <algorithm>
#include <cerrno>

namespace klock {
namespace {

// The pause between checks of processes that cannot be stopped. It is long, as they may run for hours.
constexpr Duration k_stuck_pause = std::chrono::milliseconds(500);
constexpr Duration k_inner_release_time = std::chrono::seconds(1);
constexpr Duration k_late_trap_time = std::chrono::seconds(1);
// Most processes end within this time after their signal, which saves the search of the whole host.
constexpr Duration k_time_to_die = std::chrono::milliseconds(50);
// A thorough search may take this long, and must not delay SIGKILL at the end of a lease.
constexpr Duration k_search_time = std::chrono::milliseconds(250);
constexpr int k_pause_factor = 50;
// A step that keeps starting its own successor may slip through a single search.
constexpr int k_rounds_until_stuck = 5;
constexpr int k_most_empty_searches = 8;

// A step that keeps forking has another pid by the end of the search. klock's own processes have locks to
// release.
void kill_at_once(const ProcessFacts& orphan) {
  if (!is_guard(orphan) && !is_keeper(orphan) && !is_klock(orphan)) kill(orphan.pid, SIGKILL);
}

}  // namespace

int signal_for(const ProcessFacts& process, int signal) {
  return signal == SIGTERM && is_interactive_shell(process) ? SIGHUP : signal;
}

ProcessStop::ProcessStop(StopPlan plan) : plan_(std::move(plan)) {
  if (const pid_t shell = plan_.shell != nullptr ? plan_.shell->pid() : 0; shell != 0)
    orphans_.add_parent(facts_of(shell).value_or(ProcessFacts{.pid = shell, .name = {}}));
  // The search comes first, as a process that dies leaves its children to another parent. Then the parents
  // are signalled first: a shell whose child died before that would go on to its next command.
  for (const ProcessFacts& process : plan_.known) add({process});
  const SearchTurn turn;
  const bool thorough = members_.empty() || turn.is_ours();
  if (!thorough) search_at_ = begun_ + k_time_to_die;
  search(thorough);
  if (plan_.shell != nullptr && plan_.shell->send(plan_.shell_signal)) plan_.shell->send(SIGCONT);
  const Duration used = thread_processor_time();
  for (Member& member : members_) send_first_signal(member);
  if (members_.size() > k_most_of_small_job) time_to_kill_ = time_to_kill(thread_processor_time() - used);
  has_signalled_ = true;
}

bool ProcessStop::is_member(pid_t pid) const {
  return std::any_of(members_.begin(), members_.end(),
                     [&](const Member& one) { return one.facts.pid == pid; });
}

// Without StopPlan::shell, the commands of a trap are those that have got no signal.
bool ProcessStop::has_steps_of(pid_t shell) const {
  return std::ranges::any_of(members_, [&](const Member& one) {
    return one.facts.pid != shell && !one.of_trap && (plan_.shell != nullptr || one.signalled);
  });
}

// Keepers are never added: the keeper of another hold ends by itself when its shell ends.
void ProcessStop::add(Member member) {
  const ProcessFacts& facts = member.facts;
  if (facts.pid == getpid() || is_keeper(facts) || is_member(facts.pid) || has_ended(facts)) return;
  orphans_.add_parent(facts);
  if (facts.state == 0) opaque_ = facts.pid;
  members_.push_back(std::move(member));
}

void ProcessStop::search(bool thorough) {
  std::erase_if(members_, [](const Member& member) { return has_ended(member.facts); });
  if (thorough) searched_at_ = BootClock::now();
  const bool of_trap = has_signalled_ && plan_.shell != nullptr;
  for (ProcessFacts& found : plan_.find(thorough)) add({std::move(found), of_trap});
  // A member may have forked between our last search and its death.
  if (thorough && has_signalled_) {
    const OrphanSearch::Found found =
        orphans_.search(begun_, plan_.owns_orphan, has_killed_ ? kill_at_once : OrphanSearch::Action());
    for (const ProcessFacts& orphan : found.orphans) add({orphan});
    // The orphans of other programs may keep every search incomplete.
    empty_searches_ = found.orphans.empty() && !found.is_complete ? empty_searches_ + 1 : 0;
    may_have_heir_ = (!found.is_complete && empty_searches_ < k_most_empty_searches) ||
                     std::ranges::any_of(found.orphans, has_ended);
  }
  add_descendants();
}

void ProcessStop::add_descendants() {
  for (std::size_t i = 0; i < members_.size(); ++i) {  // NOLINT(modernize-loop-convert): the list grows
    const Member parent = members_[i];
    const bool of_inner_run = parent.of_inner_run || is_guard(parent.facts);
    for (ProcessFacts& child : all_children(parent.facts.pid)) {
      if (is_guard(child)) members_[i].is_inner_run = true;
      if (!plan_.spares || !plan_.spares(parent.facts, child))
        add({std::move(child), parent.of_trap, of_inner_run});
      else if (!has_signalled_)
        spared_.push_back(std::move(child));
    }
  }
}

void ProcessStop::send_first_signal(Member& member) const {
  if (std::exchange(member.signalled, true)) return;
  if (!member.of_inner_run) kill(member.facts.pid, signal_for(member.facts, plan_.signal));
  kill(member.facts.pid, SIGCONT);
}

// Returns the time at which the shell's steps, or all processes if there is no shell, get SIGKILL. A shell
// runs its trap only after its step has ended, so while the shell lives the steps get at most half of the
// time until `limit`, which leaves the other half to the trap.
Instant ProcessStop::kill_time(Instant limit) const {
  if (limit != k_never && limit > begun_ && is_shell_alive()) limit = begun_ + (limit - begun_) / 2;
  return std::min(begun_ + plan_.grace, limit);
}

// Returns the time at which the shell gets SIGKILL, or kill_time() if no shell is alive. A `limit` that had
// passed before the stop began cannot be met any more, but the next holder may be at work, so the trap gets
// only a moment.
Instant ProcessStop::shell_kill_time(Instant limit) const {
  if (!is_shell_alive()) return kill_time(limit);
  return std::min(begun_ + plan_.shell_grace, limit > begun_ ? limit : begun_ + k_late_trap_time);
}

void ProcessStop::send_kills(Instant limit) {
  const Instant now = BootClock::now();
  const Instant steps_due = kill_time(limit);
  const Instant all_due = shell_kill_time(limit);
  const bool all_are_due = now >= all_due;
  bool reached = false;
  refused_ = 0;
  const auto record_kill = [&](pid_t pid, bool sent) {
    reached |= sent;
    // Parents come first. A child may have ended by the time that the user reads of it.
    if (!sent && errno == EPERM && refused_ == 0) refused_ = pid;
  };
  if (all_are_due && is_shell_alive()) plan_.on_shell_overdue();
  // Process 1 ignores even SIGKILL. A shell there works only through steps, so its stop is never stuck.
  if (all_are_due && is_shell_alive() &&
      (plan_.shell->pid() != 1 || is_shell(facts_of(1).value_or(ProcessFacts{}))))
    record_kill(plan_.shell->pid(), plan_.shell->send(SIGKILL));
  for (const Member& member : members_) {
    const Instant due = member.of_trap ? all_due : steps_due;
    if (now < due) continue;
    // A nested run releases its own locks once its command is dead, so it gets some extra time. The nested
    // run's guard is never killed, because it releases those locks if the nested run is killed.
    const bool releases =
        is_guard(member.facts) || (member.is_inner_run && now < std::min(due + k_inner_release_time, limit));
    if (releases) {
      kill(member.facts.pid, SIGCONT);
      continue;
    }
    const bool sent = kill(member.facts.pid, SIGKILL) == 0;
    record_kill(member.facts.pid, sent);
    if (sent && !member.of_trap && due > begun_) outlasted_ = plan_.signal;
  }
  const bool is_fruitless = all_are_due && (plan_.shell != nullptr || searched_at_ >= all_due) && !reached &&
                            (refused_ != 0 || (members_.empty() && !may_have_heir_));
  fruitless_rounds_ = is_fruitless ? std::min(fruitless_rounds_ + 1, k_rounds_until_stuck) : 0;
  stuck_ = is_fruitless && (refused_ != 0 || fruitless_rounds_ == k_rounds_until_stuck);
  // The first SIGKILL may leave new orphans, so the next checks come quickly again.
  if (now >= steps_due && !has_killed_) pauses_.restart();
  has_killed_ = now >= steps_due;
}

// The search beside living members is made if an earlier one was put off, and again for as long as they
// survive SIGKILL.
void ProcessStop::search_if_due(Instant limit) {
  const Instant now = BootClock::now();
  const bool is_killing = now >= kill_time(limit);
  if (is_killing) search_at_ = std::min(search_at_, now + k_time_to_die);
  if (now < search_at_ || (!is_killing && now + k_search_time > limit)) return;
  // On a host with very many descriptors the search takes longer than the rest of the lease.
  send_kills(limit);
  const SearchTurn turn;
  if (!turn.is_ours() && now < kill_time(limit) + k_longest_wait_for_turn) return;
  search_at_ = k_never;
  search(true);
}

Instant ProcessStop::tend(Instant limit) {
  if (limit != k_never && limit > begun_) limit = std::max(limit - time_to_kill_, begun_ + Duration(1));
  const Instant woken = std::min(BootClock::now(), next_tend_);
  const bool had_shell = has_seen_shell_ || is_shell_alive();
  search(false);
  // A shell that has ended during the search may have left a process that we have not seen.
  has_seen_shell_ = is_shell_alive();
  if (had_shell && !has_seen_shell_) search_at_ = woken;
  if (!members_.empty()) search_if_due(limit);
  if (members_.empty() && !has_seen_shell_) {
    // The wait may pass `limit`. If all keepers searched then, the known steps of other jobs would die late.
    const Instant latest = BootClock::now() + k_longest_wait_for_turn;
    plan_.before_last_search(latest);
    const SearchTurn turn(latest);
    search(true);
  }
  // A member that is found late gets the first signal too, unless it may be a command of its parent's trap.
  if (!is_shell_alive())
    for (Member& member : members_)
      if (!is_member(member.facts.parent) || member.facts.started + k_clock_tick < begun_)
        send_first_signal(member);
  send_kills(limit);
  const Instant now = BootClock::now();
  // A late or slow check shows that the processors are busy, as when hundreds of keepers poll in an outage.
  const Duration rest = members_.empty() || now >= kill_time(limit)
                            ? Duration()
                            : std::min({k_pause_factor * (now - woken), now - begun_, k_stuck_pause});
  Instant next = now + (stuck_ ? k_stuck_pause : std::max(pauses_.next(), rest));
  for (const Instant due : {kill_time(limit), shell_kill_time(limit), limit, stuck_ ? k_never : search_at_})
    if (due > now) next = std::min(next, due);
  return next_tend_ = next;
}

void ProcessStop::spare_shell() {
  has_spared_shell_ |= is_shell_alive();
  plan_.shell = nullptr;
  has_seen_shell_ = false;
  plan_.find = [](bool) { return std::vector<ProcessFacts>(); };
  std::erase_if(members_, [](const Member& member) { return member.of_trap; });
}

}  // namespace klock
