// SPDX-License-Identifier: MIT
#include "app/run/survivors.hpp"

#include "app/nesting/hold_places.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "proc/survivors.hpp"
#include "util/interrupt.hpp"
#include "util/system_calls.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

constexpr Duration k_survivor_poll = Milliseconds(10);

std::vector<ProcessFacts> survivors_since(Instant since) {
  // The orphans pass from the guard to us when the guard exits, which may hide them from one search.
  std::vector<ProcessFacts> found = all_descendants(getpid());
  for (ProcessFacts& again : all_descendants(getpid())) found.push_back(std::move(again));
  std::erase_if(found, [&](const ProcessFacts& one) {
    const bool is_older = one.state != 0 && one.started + k_clock_tick < since;
    return is_older || is_guard(one) || is_keeper(one) || has_ended(one);
  });
  return found;
}

std::vector<ProcessFacts> survivors_without_lock(const Plan& plan, Instant since) {
  std::vector<ProcessFacts> found = outside_inner_runs(survivors_since(since), holds_only_other_locks);
  if (plan.keeps_lock && std::ranges::any_of(found, plan.keeps_lock)) found.clear();
  return found;
}

}  // namespace

void await_interrupted(int signal, Instant since, Instant limit) {
  const auto was_reached = [&](const ProcessFacts& one) {
    return !one.ignores(signal) && getpgid(one.pid) == getpgrp();
  };
  while (BootClock::now() < limit && std::ranges::any_of(survivors_since(since), was_reached))
    sleep_until(BootClock::now() + k_survivor_poll, {});
}

void await_tails_of_command(const Plan& plan, Instant since, Duration time) {
  if (const auto self = is_our_proc() ? facts_of(getpid()) : std::nullopt)
    await_tails([&] { return survivors_without_lock(plan, since); }, *self, pipe_at(self->path("fd/0")),
                time);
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
