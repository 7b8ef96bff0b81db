// SPDX-License-Identifier: MIT
#include "app/script/survivor_search.hpp"

#include "app/keeper/search_turn.hpp"
#include "app/nesting/hold_places.hpp"
#include "holder/hold_label.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "proc/script_source.hpp"

#include <unistd.h>

#include <algorithm>
#include <iterator>
#include <utility>

namespace klock {
namespace {

// The next command of the pipeline, if `shell` is a subshell as in `extract | load`. A command that also
// reads the errors only keeps a log.
std::vector<ProcessFacts> consumers_of(const ProcessFacts& shell) {
  const ino_t output = shell.only_forked ? pipe_at(shell.path("fd/1")) : 0;
  if (output == 0 || output == pipe_at(shell.path("fd/2"))) return {};
  std::vector<ProcessFacts> found = all_children(shell.parent);
  std::erase_if(found, [&](const ProcessFacts& one) { return pipe_at(one.path("fd/0")) != output; });
  return found;
}

}  // namespace

SurvivorSearch::SurvivorSearch(pid_t shell, std::string hold_id, std::vector<ProcessFacts> earlier)
    : hold_id_(std::move(hold_id)),
      session_(getsid(shell)),
      acquirer_(getppid()),
      earlier_(std::move(earlier)),
      likely_orphans_(shell) {
  const auto facts = facts_of(shell);
  if (!facts) return;
  input_ = pipe_at(facts->path("fd/0"));
  const std::string text = ScriptSource(*facts).read();
  background_.emplace(*facts, text);
  text_traps_term_ = traps_term(text);
  text_traps_with_success_ = traps_signal_with_success(text);
  std::ranges::copy_if(earlier_, std::back_inserter(coprocesses_), [&](const ProcessFacts& child) {
    // A program's own forks are its pool of workers.
    return feeds(*facts, child) || (child.only_forked && !is_shell(*facts) && child.name == facts->name);
  });
  std::ranges::move(consumers_of(*facts), std::back_inserter(coprocesses_));
}

std::vector<ProcessFacts> SurvivorSearch::attached_among(std::vector<ProcessFacts> steps,
                                                         const ProcessFacts& shell) const {
  std::erase_if(steps, [&](const ProcessFacts& step) {
    return getsid(step.pid) == session_ || is_background_job(step, shell) || !shares_output_with(shell, step);
  });
  return steps;
}

void SurvivorSearch::record(const ProcessFacts& shell, std::vector<ProcessFacts> attached,
                            const std::vector<ProcessFacts>& awaited) {
  // A process that has ended has no words.
  if (!is_program_ && has_trap_for_term(shell)) is_program_ = !is_shell(shell) && !shell.words().empty();
  attached_ = std::move(attached);
  likely_orphans_.follow_shell();
  if (background_) background_->follow_starter();
  // A shell that waits without any step waits for a process from before the hold, and has probably given it
  // work. At first, however, the shell is still waiting for `klock acquire`.
  const auto explains_wait = [this](const ProcessFacts& one) {
    return !is_earlier(one) || one.pid == acquirer_;
  };
  if (std::ranges::any_of(awaited, explains_wait)) return;
  for (const ProcessFacts& one : outside_inner_runs(awaited))
    if (!only_sleeps(one) && !is_one_of(coprocesses_, one)) coprocesses_.push_back(one);
}

void SurvivorSearch::find_tails_and_workers(const ProcessFacts& shell, std::vector<ProcessFacts> children) {
  std::vector<ProcessFacts> orphans = likely_orphans_.tagged_in_session();
  for (const ProcessFacts& orphan : std::vector(orphans))
    if (!is_keeper(orphan)) std::ranges::move(all_descendants(orphan.pid), std::back_inserter(orphans));
  workers_ = outside_inner_runs(std::move(orphans), holds_only_other_locks);
  tails_ = outside_inner_runs(std::move(children));
  tails_.insert(tails_.end(), workers_.begin(), workers_.end());
  std::erase_if(workers_, [this](const ProcessFacts& one) { return !background_ || !background_->has(one); });
  std::erase_if(tails_, [&](const ProcessFacts& one) { return !is_unfinished_tail(one, shell, input_); });
}

std::vector<ProcessFacts> SurvivorSearch::lasting_tails(const ProcessFacts& shell) const {
  const auto is_detached = [&](const ProcessFacts& one) {
    return getsid(one.pid) != session_ || is_under_nohup(one, shell);
  };
  return lasting_workers([this] { return tails_; }, is_detached, k_time_for_tail);
}

std::vector<ProcessFacts> SurvivorSearch::lasting_background_workers() const {
  return background_ ? background_->lasting([this] { return workers_; }, k_time_for_tail) : workers_;
}

// An idle coprocess ends with its input, so one that lives on is still at the script's work. Any other
// earlier process may have been given work too, if it has started a program since.
std::vector<ProcessFacts> SurvivorSearch::earlier_workers() const {
  std::vector<ProcessFacts> found;
  for (const ProcessFacts& child : earlier_)
    if (!has_ended(child) && !is_klock(child) && !is_one_of(coprocesses_, child) &&
        getsid(child.pid) == session_)
      std::ranges::move(outside_inner_runs(all_descendants(child.pid)), std::back_inserter(found));
  std::erase_if(found, [this](const ProcessFacts& one) { return one.started < begun_ || only_sleeps(one); });
  found.insert(found.begin(), coprocesses_.begin(), coprocesses_.end());
  return found;
}

// This search makes no guess at what a step is, so it also finds the steps that a stop has taken for daemons.
std::vector<ProcessFacts> SurvivorSearch::candidates(const ScriptEnd& end) const {
  std::vector<ProcessFacts> found = end.children;
  found.insert(found.end(), doubtful_.begin(), doubtful_.end());
  std::erase_if(found, has_ended);
  std::ranges::move(likely_orphans_.find(), std::back_inserter(found));
  std::ranges::remove_copy_if(end.descendants, std::back_inserter(found), has_ended);
  // At the last check, the command of an inner klock may still have had the name of its guard.
  for (ProcessFacts& one : found) one = facts_of(one.pid).value_or(one);
  for (const pid_t pid : all_processes()) {
    const bool may_be_ours =
        (!end.has_succeeded() || getsid(pid) == session_) && !likely_orphans_.is_of_other_script(pid);
    const auto one = may_be_ours ? facts_of(pid) : std::nullopt;
    if (one && one->started >= end.shell.started && runs_under_hold(pid, hold_id_)) found.push_back(*one);
  }
  found = outside_inner_runs(std::move(found), holds_only_other_locks);
  std::erase_if(found, [this](const ProcessFacts& one) { return is_earlier(one); });
  if (end.was_interrupted()) std::ranges::move(earlier_workers(), std::back_inserter(found));
  return found;
}

bool SurvivorSearch::is_success_doubtful(const ProcessFacts& shell) const {
  return is_program_ ? has_trap_for_term(shell) : text_traps_with_success_;
}

// The lock is free already, so a step that no check has seen at work gets no time to end.
std::vector<ProcessFacts> SurvivorSearch::interrupted_steps(const ScriptEnd& end) const {
  if (!is_interruption(end.status) && (end.status == 0 || !has_trap_for_term(end.shell))) return {};
  std::vector<ProcessFacts> steps = outside_inner_runs(end.unseen_steps);
  std::erase_if(steps, [&](const ProcessFacts& one) {
    return getsid(one.pid) != session_ || is_under_nohup(facts_of(one.pid).value_or(one), end.shell) ||
           has_ended(one);
  });
  return steps;
}

std::vector<ProcessFacts> SurvivorSearch::find(const ScriptEnd& end) const {
  std::vector<ProcessFacts> found = interrupted_steps(end);
  for (ProcessFacts& one : lasting(end))
    if (!is_one_of(found, one)) found.push_back(std::move(one));
  return found;
}

std::vector<ProcessFacts> SurvivorSearch::lasting(const ScriptEnd& end) const {
  const bool has_succeeded = end.has_succeeded();
  if (auto tails = lasting_tails(end.shell); !tails.empty()) return tails;
  // With a trap for EXIT, bash catches all signals, so only the script's text shows a trap for TERM.
  const bool may_have_trapped = has_trap_for_term(end.shell) ||
                                (text_traps_term_ && end.shell.catches(SIGTERM)) ||
                                is_success_doubtful(end.shell);
  if (has_succeeded && (end.is_interactive || !may_have_trapped)) {
    std::vector<ProcessFacts> left = those_that_live_on(outside_inner_runs(doubtful_));
    return left.empty() ? lasting_background_workers() : left;
  }
  const SearchTurn turn(end.was_stopped ? BootClock::now() + k_longest_wait_for_turn : Instant());
  const auto search = [&] { return candidates(end); };
  return lasting_workers(search, [&](const ProcessFacts& one) {
    const bool was_awaited = has_succeeded ? is_one_of(doubtful_, one)
                                           : is_one_of(end.children, one) && !looks_like_background(one);
    const LeftBehind left{.has_job_failed = !has_succeeded,
                          .is_detached = getsid(one.pid) != session_ && !is_one_of(attached_, one),
                          .needs_detaching = was_awaited};
    return !end.was_interrupted() && is_service(one, end.shell, left);
  });
}

}  // namespace klock
