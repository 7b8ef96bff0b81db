// SPDX-License-Identifier: MIT
#include "app/script/script_steps.hpp"

#include "app/keeper/search_turn.hpp"
#include "app/nesting/hold_places.hpp"
#include "proc/procfs.hpp"
#include "proc/survivors.hpp"
#include "supervise/signals.hpp"
#include "util/interrupt.hpp"

#include <unistd.h>

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

namespace klock {

ScriptSteps::ScriptSteps(const ProcessHandle& shell, std::string hold_id)
    : shell_(shell),
      reader_(shell.pid()),
      notes_{reader_.take(false, {})},
      tag_(shell.pid(), std::move(hold_id)) {
  if (notes_.last.shell.state != 0) orphans_.add_parent(notes_.last.shell);
}

ScriptSnapshot ScriptSteps::snapshot(const std::vector<ProcessFacts>& orphans) {
  std::vector<ProcessFacts> known = noted_processes(notes_);
  known.insert(known.end(), orphans.begin(), orphans.end());
  return reader_.take(shell_.has_ended(), known);
}

void ScriptSteps::look() {
  const ScriptSnapshot now = snapshot();
  // The children of a shell that dies during the snapshot show another parent.
  if (!shell_.has_ended()) notes_ = take_notes(std::move(notes_), now);
}

void ScriptSteps::on_step_end(const ProcessHandle& step) {
  if (!reader_.is_interactive() && fatal_signal(step.wait_status().value_or(0)) != 0)
    notes_ = note_killed_step(std::move(notes_), step.pid(), BootClock::now());
}

void ScriptSteps::on_shell_end(bool is_stopping) {
  is_shell_gone_ = true;
  if (is_releasing_) return;
  // A person who closes a terminal ends only the step in the foreground.
  const std::optional<int> status = reader_.is_interactive() ? std::nullopt : shell_.wait_status();
  was_shell_killed_ = fatal_signal(status.value_or(0)) != 0;
  // A stop that is under way makes its own search for orphans, when its turn has come.
  std::vector<ProcessFacts> orphans;
  if (was_shell_killed_ && !is_stopping) orphans = orphans_.find(notes_.last.taken, owns_orphan());
  if (was_shell_killed_) std::ranges::move(members_of_su_sessions(), std::back_inserter(orphans));
  if (!is_stopping && is_passed_on(status.value_or(0))) {
    std::ranges::move(noted_processes(notes_), std::back_inserter(orphans));
    await_rest(orphans, BootClock::now() + k_time_to_end);
  }
  verdict_ = decide(notes_, snapshot(orphans), {.status = status});
  if (!is_stopping && status.value_or(0) == 0 && verdict_.stop.empty()) await_tails();
}

bool ScriptSteps::keep_the_lock() {
  std::erase_if(verdict_.keep_lock, has_ended);
  return !verdict_.keep_lock.empty();
}

bool ScriptSteps::were_cut_short() {
  // Without /proc no step is known, but a killed script has probably left one.
  return is_shell_gone_ && (is_our_proc() ? !to_stop(true).empty() : was_shell_killed_);
}

bool ScriptSteps::prepare_release(const std::function<void()>& answer) {
  const ScriptSnapshot now = snapshot();
  verdict_ = decide(notes_, now, {.is_release = true});
  if (!verdict_.undecided.empty() && !reader_.is_interactive()) {
    if (answer) answer();
    await_end_of_shell_or(verdict_.undecided);
    if (shell_.has_ended())
      verdict_ = decide(notes_, now, {.is_release = true, .status = shell_.wait_status()});
  }
  is_releasing_ = !std::ranges::all_of(verdict_.stop, has_ended) || !orphans_of(verdict_.gap).empty();
  if (!is_releasing_ && !is_shell_gone_) await_tails();
  return is_releasing_;
}

void ScriptSteps::await_end_of_shell_or(const Steps& steps) const {
  const Instant limit = BootClock::now() + k_longest_trap;
  while (!shell_.has_ended() && !std::ranges::all_of(steps, has_ended) && BootClock::now() < limit)
    sleep_until(BootClock::now() + std::chrono::milliseconds(10), Interrupt{shell_.fd()});
}

void ScriptSteps::await_tails() {
  if (reader_.is_interactive()) return;
  const auto search = [this] {
    const ScriptSnapshot now = snapshot();
    std::vector<ProcessFacts> found = tag_.find_orphans();
    // A step that has inherited the input of the shell's loop is no tail.
    for (const Step& child : children_in(now, shell_.pid()))
      if (!child.is_earlier && child.input != now.shell.input) found.push_back(child);
    return found;
  };
  klock::await_tails(search, notes_.last.shell, first_input_);
}

// A step of another user may show neither the tag nor the token. The shell's process group then has to tell.
// If the shell does not lead that group, the group has the processes of the shell's caller too, which look
// like orphans if that caller adopts the orphans.
OrphanSearch::Test ScriptSteps::owns_orphan() const {
  return [this](const ProcessFacts& orphan) {
    const Step& shell = notes_.last.shell;
    return tag_.is_on(orphan.pid) ||
           (!reader_.is_for_init() && getpgid(orphan.pid) == shell.group &&
            (shell.group == shell.pid || (orphan.is_hidden() && shell.parent != getppid())));
  };
}

std::vector<ProcessFacts> ScriptSteps::members_of_su_sessions() const {
  std::vector<ProcessFacts> found;
  for (const pid_t pid : notes_.su_sessions.empty() ? std::vector<pid_t>() : all_processes())
    if (auto one = notes_.su_sessions.contains(getsid(pid)) ? facts_of(pid) : std::nullopt)
      found.push_back(*std::move(one));
  return found;
}

std::vector<ProcessFacts> ScriptSteps::orphans_of(const std::optional<Gap>& gap) const {
  // If the shell adopts the orphans, the commands of its trap look like orphans.
  if (!gap || getppid() == shell_.pid()) return {};
  std::vector<ProcessFacts> found = orphans_.find(gap->from, owns_orphan());
  std::erase_if(found, [&](const ProcessFacts& one) {
    return !is_of_gap(one, *gap, notes_.last.shell) || is_keeper(one) || reader_.is_earlier(one);
  });
  return found;
}

// An orphan is no daemon if one of `steps` or the shell waits for its output, as in `start-workers | tee
// log`.
std::vector<ProcessFacts> ScriptSteps::awaited_orphans(const Steps& steps) {
  std::set<ino_t> inputs;
  for (const Step& step : steps) inputs.insert(step.input);
  for (const Step& step : steps) inputs.erase(step.output);
  inputs.erase(0);
  const bool has_shell = !shell_.has_ended();
  if (has_shell)
    for (const char* own : {"fd/0", "fd/1"}) inputs.erase(pipe_at(in_proc(shell_.pid(), own)));
  const bool stops_script = has_shell && !is_releasing_;
  if (inputs.empty() && !(stops_script && steps.empty())) return {};
  // A pipe that the script has made is proof enough, even without a tag.
  const OrphanSearch::Test any = [](const ProcessFacts&) { return true; };
  const ScriptSnapshot now = snapshot(orphans_.find(begun_, has_shell ? any : owns_orphan()));
  std::vector<ProcessFacts> found;
  for (const Step& one : now.steps) {
    if (!one.is_orphan || one.is_earlier || one.session != now.shell.session) continue;
    const bool is_read = one.reading != Reading::none && one.output != now.shell.input;
    if (stops_script ? is_read || inputs.contains(one.output)
                     : inputs.contains(one.output) && !is_under_nohup(one, now.shell))
      found.push_back(one);
  }
  return found;
}

// The stop of a living script reaches all its steps. Only a `thorough` search reads the orphans of the whole
// host.
std::vector<ProcessFacts> ScriptSteps::to_stop(bool thorough) {
  const bool has_verdict = is_releasing_ || is_shell_gone_;
  Steps steps = has_verdict ? verdict_.stop : children_in(snapshot(), shell_.pid());
  const Steps& more = has_verdict ? verdict_.keep_lock : notes_.interrupted;
  steps.insert(steps.end(), more.begin(), more.end());
  // The shell may have died since the stop was planned.
  if (!has_verdict && shell_.has_ended())
    std::ranges::move(children_in(notes_.last, shell_.pid()), std::back_inserter(steps));
  std::erase_if(steps, [](const Step& one) { return one.is_earlier || has_ended(one); });
  std::vector<ProcessFacts> found(steps.begin(), steps.end());
  // The orphans come last, so that a parent that is dying is found either itself or by its children.
  if (thorough) std::ranges::move(awaited_orphans(steps), std::back_inserter(found));
  if (thorough)
    std::ranges::move(orphans_of(has_verdict ? verdict_.gap : notes_.gap), std::back_inserter(found));
  return found;
}

StopPlan ScriptSteps::stop_plan() {
  StopPlan plan{.find = [this](bool thorough) { return to_stop(thorough); }};
  if (is_releasing_) return plan;
  // Our signal may kill the shell. A daemon that has left since the last look would then count as a step.
  if (!shell_.has_ended()) look();
  const Step& shell = notes_.last.shell;
  plan.owns_orphan = [&shell, owns = owns_orphan(), has_shell = !is_shell_gone_](const ProcessFacts& orphan) {
    return (has_shell || !is_under_nohup(orphan, shell)) && owns(orphan);
  };
  if (verdict_.spares_services)
    plan.spares = [&shell](const ProcessFacts& parent, const ProcessFacts& child) {
      return is_under_nohup(child, shell) || is_daemon_of(parent, child);
    };
  return plan;
}

std::vector<ProcessFacts> ScriptSteps::survivors() const {
  // A trap that has released may still be running.
  sleep_until(BootClock::now() + (shell_.has_ended() ? Duration() : k_longest_trap), Interrupt{shell_.fd()});
  if (!shell_.has_ended()) return {};
  const SearchTurn turn(BootClock::now() + k_longest_wait_for_turn);
  return lasting_processes([this] {
    std::vector<ProcessFacts> found = tag_.find();
    for (const Step& step : notes_.last.steps)
      if (!step.is_earlier && !has_ended(step)) found.push_back(facts_of(step.pid).value_or(step));
    return outside_inner_runs(std::move(found), holds_only_other_locks);
  });
}

}  // namespace klock
