// SPDX-License-Identifier: MIT
#include "app/run/survivors.hpp"

#include "app/nesting/hold_places.hpp"
#include "app/stop/process_names.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "proc/survivors.hpp"
#include "supervise/signals.hpp"
#include "util/interrupt.hpp"
#include "util/system_calls.hpp"

#include <unistd.h>

#include <algorithm>
#include <set>

namespace klock {
namespace {

constexpr Duration k_survivor_poll = Milliseconds(10);

std::vector<ProcessFacts> survivors_since(const Plan& plan, Instant since) {
  // The orphans pass from the guard to us when the guard exits, which may hide them from one search.
  std::vector<ProcessFacts> found = all_descendants(getpid());
  for (ProcessFacts& again : all_descendants(getpid())) found.push_back(std::move(again));
  std::set<pid_t> of_others;
  for (const ProcessFacts& one : found)
    if (plan.is_invocation && ((one.parent == getpid() && is_guard(one)) || of_others.contains(one.parent)))
      of_others.insert(one.pid);
  std::erase_if(found, [&](const ProcessFacts& one) {
    const bool is_older = one.state != 0 && one.started + k_clock_tick < since;
    return is_older || of_others.contains(one.pid) || is_guard(one) || is_keeper(one) || has_ended(one);
  });
  return found;
}

std::vector<ProcessFacts> survivors_without_lock(const Plan& plan, Instant since) {
  std::vector<ProcessFacts> found = outside_inner_runs(survivors_since(plan, since), holds_only_other_locks);
  if (plan.keeps_lock && std::ranges::any_of(found, plan.keeps_lock)) found.clear();
  return found;
}

void await_interrupted(const Plan& plan, int signal, Instant since, Instant limit) {
  const auto was_reached = [&](const ProcessFacts& one) {
    return !one.ignores(signal) && getpgid(one.pid) == getpgrp();
  };
  while (BootClock::now() < limit && std::ranges::any_of(survivors_since(plan, since), was_reached))
    sleep_until(BootClock::now() + k_survivor_poll, {});
}

void await_tails_of_command(const Plan& plan, Instant since, Duration time) {
  if (const auto self = is_our_proc() ? facts_of(getpid()) : std::nullopt)
    await_tails([&] { return survivors_without_lock(plan, since); }, *self, pipe_at(self->path("fd/0")),
                time);
}

}  // namespace

std::optional<Warning> await_survivors(const Plan& plan, const CommandOutcome& end, Instant since,
                                       Duration longest) {
  const int signal = fatal_signal(end.wait_status.value_or(0));
  if ((signal == SIGINT || signal == SIGQUIT) && !plan.command.spare_survivors)
    await_interrupted(plan, signal, since, BootClock::now() + std::min(plan.command.kill_after, longest));
  if (end.leftover == Leftover::after_end && end.wait_status == 0)
    await_tails_of_command(plan, since, std::min(k_time_for_tail, longest));
  // Without /proc, `klock flock` asks the kernel whether the file is still locked, and gives its own warning.
  if (end.leftover != Leftover::missed || (plan.keeps_lock && !is_our_proc())) return std::nullopt;
  return warn_of_missed(plan, since);
}

std::optional<Warning> warn_of_missed(const Plan& plan, Instant since) {
  if (!is_our_proc() || (all_children(getpid()).empty() && has_living_child()))
    return Warning{"the stop has missed a process of the command, which goes on without the lock",
                   is_our_proc() ? "klock could not read /proc; is the host out of files or memory?"
                                 : "mount /proc, so that klock can find such processes"};
  const auto left = lasting_processes([&] { return survivors_without_lock(plan, since); });
  if (left.empty()) return std::nullopt;
  return Warning{"the command's " + describe_survivors(left),
                 "end it; with klock run --tree, the lock lasts until all processes have ended"};
}

}  // namespace klock
