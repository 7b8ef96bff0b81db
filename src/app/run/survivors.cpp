// SPDX-License-Identifier: MIT
#include "app/run/survivors.hpp"

#include "app/nesting/hold_places.hpp"
#include "proc/background_workers.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "proc/script_source.hpp"
#include "util/files/same_inode.hpp"
#include "util/interrupt.hpp"
#include "util/system_calls.hpp"
#include "util/text/join.hpp"
#include "util/text/split.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

constexpr Duration k_survivor_poll = Milliseconds(10);
constexpr Duration k_start_rounding = Milliseconds(10);

// A step below su(1) has another session too, but unlike a daemon it keeps our terminal as its standard
// error.
bool is_daemon(const ProcessFacts& process) {
  return getsid(process.pid) != getsid(0) &&
         (isatty(STDERR_FILENO) == 0 || !is_same_inode("/proc/self/fd/2", process.path("fd/2")));
}

std::vector<ProcessFacts> survivors_since(Instant since) {
  // The orphans pass from the guard to us when the guard exits, which may hide them from one search.
  std::vector<ProcessFacts> found = all_descendants(getpid());
  for (ProcessFacts& again : all_descendants(getpid())) found.push_back(std::move(again));
  std::erase_if(found, [&](const ProcessFacts& one) {
    const bool is_older = one.state != 0 && one.started + k_start_rounding < since;
    return is_older || is_guard(one) || is_keeper(one) || has_ended(one);
  });
  return found;
}

Warning warn_of_remaining(const std::vector<ProcessFacts>& processes) {
  return {"the command's " + describe_survivors(processes),
          "end it; with klock run --tree, the lock lasts until all processes have ended"};
}

// A step that has left the session looks like a daemon, so after a stop the user has to judge. A mere failure
// is too common for that: then only those processes count that are not meant to outlive the command.
bool is_meant_to_go_on(const ProcessFacts& one, Leftover leftover, const ProcessFacts& self) {
  if (leftover == Leftover::missed) return false;
  if (leftover == Leftover::after_success)
    return is_daemon(one) || !is_unfinished_tail(one, self, pipe_at("/proc/self/fd/0"));
  const bool is_attached = shares_output_with(self, one) && !is_background_job(one, self);
  return is_service(one, self,
                    {.has_job_failed = leftover != Leftover::after_trap,
                     .is_detached = is_daemon(one) && !is_attached,
                     .needs_detaching = leftover == Leftover::after_immune_failure});
}

std::optional<Warning> warn_of_unfinished(Leftover leftover, const Plan& plan, Instant since,
                                          Instant deadline) {
  if (!is_our_proc() ||
      (leftover == Leftover::missed && all_children(getpid()).empty() && has_living_child()))
    return Warning{"the stop has missed a process of the command, which goes on without the lock",
                   is_our_proc() ? "klock could not read /proc; is the host out of files or memory?"
                                 : "mount /proc, so that klock can find such processes"};
  const auto search = [&] {
    std::vector<ProcessFacts> found = outside_inner_runs(survivors_since(since), holds_only_other_locks);
    if (plan.keeps_lock && std::ranges::any_of(found, plan.keeps_lock)) found.clear();
    return found;
  };
  const ProcessFacts self = facts_of(getpid()).value_or(ProcessFacts{});
  const bool has_succeeded = leftover == Leftover::after_success;
  const auto time_for_tail = [&] { return std::min(k_time_for_tail, (deadline - BootClock::now()) / 2); };
  std::vector<ProcessFacts> left = lasting_workers(
      search, [&](const ProcessFacts& one) { return is_meant_to_go_on(one, leftover, self); },
      has_succeeded ? time_for_tail() : k_time_to_end);
  // A worker of `klock flock` inherits the file, unless the user has closed it on purpose.
  if (left.empty() && has_succeeded && !plan.is_for_file)
    left = BackgroundWorkers(self, ScriptSource(plan.job.program, plan.job.argv).read())
               .lasting(search, time_for_tail());
  if (left.empty()) return std::nullopt;
  return warn_of_remaining(left);
}

// The words may be within the text of `sh -c`.
bool asks_setsid_to_fork_or_wait(const std::vector<std::string>& argv) {
  bool follows_setsid = false;
  for (const std::string& word : split_at(join(argv, " "), ' ')) {
    if (!word.starts_with('-'))
      follows_setsid = word.ends_with("setsid");
    else if (follows_setsid && word.find_first_of("fw") != word.npos)
      return true;
  }
  return false;
}

}  // namespace

std::optional<Warning> await_survivors(int signal, Instant since, Instant limit) {
  const auto was_reached = [&](const ProcessFacts& one) {
    return !one.ignores(signal) && getpgid(one.pid) == getpgrp();
  };
  for (;; sleep_until(BootClock::now() + k_survivor_poll, {})) {
    std::vector<ProcessFacts> left = survivors_since(since);
    std::erase_if(left, is_daemon);
    if (left.empty()) return std::nullopt;
    if (BootClock::now() < limit && std::ranges::any_of(left, was_reached)) continue;
    return warn_of_remaining(left);
  }
}

std::optional<Warning> leftover_warning(Leftover leftover, const Plan& plan, Instant since,
                                        Instant deadline) {
  if (leftover == Leftover::none) return std::nullopt;
  if (leftover != Leftover::forked_by_setsid) return warn_of_unfinished(leftover, plan, since, deadline);
  if (asks_setsid_to_fork_or_wait(plan.job.argv)) return std::nullopt;
  if (plan.keeps_lock)
    return Warning{
        "setsid has put the job into the background, where it has the lock only while it keeps the file open",
        "write setsid -w, which also passes on the job's status"};
  return Warning{"setsid has put the job into the background, where it goes on without the lock",
                 "write setsid -w, or use klock run --tree"};
}

}  // namespace klock
