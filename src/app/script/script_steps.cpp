// SPDX-License-Identifier: MIT
#include "app/script/script_steps.hpp"

#include "app/script/script_text.hpp"
#include "holder/hold_label.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "supervise/signals.hpp"
#include "util/files/same_inode.hpp"
#include "util/interrupt.hpp"

#include <unistd.h>

#include <algorithm>
#include <functional>
#include <iterator>
#include <utility>

namespace klock {
namespace {

constexpr Duration k_longest_doubt = std::chrono::milliseconds(1500);
constexpr Duration k_longest_release = std::chrono::seconds(10);
// A check that comes sooner after the start of a step may find the shell still awake.
constexpr Duration k_time_to_settle = std::chrono::milliseconds(100);
constexpr Duration k_longest_trap = std::chrono::seconds(1);

// A script or subshell that acquires on behalf of the shell above it, as in `main | tee log`, does the work.
std::vector<ProcessFacts> without_our_callers(std::vector<ProcessFacts> children) {
  for (const ProcessFacts& caller : ancestor_processes())
    std::erase_if(children,
                  [&](const ProcessFacts& child) { return child.pid == caller.pid && !is_klock(child); });
  return children;
}

bool is_release(const ProcessFacts& process) {
  return runs_subcommand(process, "release");
}

// Drops the ended processes at the end of the list, so that a repeated call mostly reads one process.
bool any_lives(std::vector<ProcessFacts>& processes) {
  while (!processes.empty() && has_ended(processes.back())) processes.pop_back();
  return !processes.empty();
}

// Groups children of one shell, which are in the order of their birth, into pipelines.
std::vector<std::vector<ProcessFacts>> jobs_of(const std::vector<ProcessFacts>& children) {
  std::vector<std::vector<ProcessFacts>> jobs;
  ino_t output = 0;
  for (const ProcessFacts& child : children) {
    if (output == 0 || pipe_at(child.path("fd/0")) != output) jobs.emplace_back();
    jobs.back().push_back(child);
    output = pipe_at(child.path("fd/1"));
  }
  return jobs;
}

// Adds to `job` the processes that its members are waiting for, and so on down. If a member dies before such
// a process, it was killed. A member with several jobs of its own may be waiting for only one of them.
void add_awaited_descendants(std::vector<ProcessFacts>& job) {
  for (std::size_t i = 0; i < job.size(); ++i) {  // NOLINT(modernize-loop-convert): the list grows
    std::vector<std::vector<ProcessFacts>> below;
    const auto awaits_one_job = [&] {
      if (waits_for_a_child(job[i])) below = jobs_of(all_children(job[i].pid));
      return below.size() == 1 && !is_background_job(below.front().front(), job[i]);
    };
    if (holds_while_asleep(job[i], awaits_one_job))
      job.insert(job.end(), below.front().begin(), below.front().end());
  }
}

}  // namespace

ScriptSteps::ScriptSteps(const ProcessHandle& shell, std::string hold_id)
    : shell_(shell),
      hold_id_(std::move(hold_id)),
      session_(getsid(shell.pid())),
      group_(getpgid(shell.pid())),
      is_init_(shell.pid() == 1 && is_init(facts_of(1).value_or(ProcessFacts{}))),
      earlier_(without_our_callers(children())) {
  const auto facts = facts_of(shell_.pid());
  last_shell_ = facts.value_or(ProcessFacts{.pid = shell_.pid(), .name = {}});
  if (!facts) return;
  orphans_.add_parent(*facts);
  is_interactive_ = is_interactive_shell(*facts);
}

pid_t ScriptSteps::youngest() const {
  // /proc lists children in the order of their birth. A shell may leave a zombie for a long time.
  const auto last = std::find_if_not(all_at_last_check_.rbegin(), all_at_last_check_.rend(), has_ended);
  return last == all_at_last_check_.rend() ? 0 : last->pid;
}

bool ScriptSteps::keep_the_lock() {
  std::erase_if(immune_, has_ended);
  return !immune_.empty();
}

bool ScriptSteps::were_cut_short() const {
  if (!is_shell_gone_) return false;
  // Without /proc no step is known, but a killed script has probably left one.
  return is_our_proc() ? !to_stop().empty() : was_shell_killed();
}

bool ScriptSteps::was_shell_killed() const {
  return fatal_signal(status_.value_or(0)) != 0;
}

pid_t ScriptSteps::listener_to_keep(bool can_lose_hold) const {
  const bool may_name_step = listener_.has_redirected_step && (!is_shell_gone_ || status_.value_or(0) != 0 ||
                                                               survivors_.is_success_doubtful(last_shell_));
  return immune_.empty() && (can_lose_hold || may_name_step) ? listener_.pid : 0;
}

bool ScriptSteps::may_have_left_work() const {
  const auto is_left = [this](const ProcessFacts& step) {
    return !may_outlive_hold(step) && !has_ended(step);
  };
  return is_shell_gone_ &&
         (was_shell_killed() || listener_to_keep(false) != 0 || survivors_.has_tails_or_workers() ||
          (status_.value_or(0) != 0 && std::ranges::any_of(all_at_last_check_, is_left)));
}

bool ScriptSteps::prepare_release(const std::function<void()>& answer) {
  find_interrupted(children());
  std::erase_if(interrupted_, has_ended);
  // A release beside a step that the shell is reading may come from the loop or from a trap. Only the way in
  // which the script goes on tells them apart, so the lock stays until then.
  if (last_shell_.catches(SIGTERM) && !std::ranges::all_of(read_steps_, has_ended)) {
    if (answer) answer();
    await_end_of_shell_or(steps_and_orphans(), k_longest_trap);
    if (shell_.has_ended() && shell_.wait_status() != 0)
      interrupted_.insert(interrupted_.end(), read_steps_.begin(), read_steps_.end());
  } else if (answer && interrupted_.empty() && young_orphans().empty()) {
    await_end_beside_young_steps(answer);
  }
  std::erase_if(interrupted_, has_ended);
  return is_releasing_ = !interrupted_.empty() || !young_orphans().empty();
}

// The children for which the shell may have waited between two checks. A reader of a pipe ends with its
// writer.
std::vector<ProcessFacts> ScriptSteps::young_steps() const {
  const ino_t own_input = pipe_at(last_shell_.path("fd/0"));
  std::vector<ProcessFacts> steps = children();
  std::erase_if(steps, [&](const ProcessFacts& one) {
    if (one.started + k_longest_doubt < checked_at_ || may_outlive_hold(one)) return true;
    const ino_t input = pipe_at(one.path("fd/0"));
    return (input != 0 && input != own_input) || is_keeper(one) || is_release(one) ||
           std::ranges::any_of(all_descendants(one.pid), is_release) || has_ended(one);
  });
  return steps;
}

// Whether the release seems to come from a trap that has interrupted the shell's wait for one of the young
// `steps`. A background job ignores signals and reads /dev/null. But a program may reset its signals, and a
// new fork or `<(step)` shows neither sign, so in doubt the script's text has to agree.
bool ScriptSteps::seems_interrupted(std::vector<ProcessFacts> steps, const ProcessFacts& shell) const {
  const auto reads_nothing = [](const ProcessFacts& one) {
    return link_target(one.path("fd/0")) == "/dev/null";
  };
  std::erase_if(steps, [&](const ProcessFacts& step) {
    return step.ignores(SIGINT) || step.ignores(SIGQUIT) || (reads_nothing(step) && !reads_nothing(shell));
  });
  if (steps.empty()) return false;
  const auto is_plain = [&](const ProcessFacts& step) {
    const ino_t output = pipe_at(step.path("fd/1"));
    return !step.only_forked && !reads_nothing(step) && getpgid(step.pid) == group_ &&
           (output == 0 || output == pipe_at(shell.path("fd/1")));
  };
  return (std::ranges::any_of(steps, is_plain) && std::ranges::any_of(children(), is_release)) ||
         ScriptText(shell).releases_only_to_end();
}

// A trap may have interrupted a step before our first look at it. The script's end then tells whether that
// has happened, just as it does without a release. Any other script must find the lock free after its
// release.
void ScriptSteps::await_end_beside_young_steps(const std::function<void()>& answer) {
  const auto shell = shell_.has_ended() || is_interactive_ ? std::nullopt : facts_of(shell_.pid());
  // The end of process 1 would kill the keeper before its release.
  if (!shell || shell->pid == 1 || !is_shell(*shell) ||
      !(shell->catches(SIGTERM) || last_shell_.catches(SIGTERM)))
    return;
  young_at_release_ = young_steps();
  if (!seems_interrupted(young_at_release_, *shell)) return;
  answer();
  await_end_of_shell_or(young_at_release_, k_longest_trap);
  if (shell_.has_ended() && fatal_signal(shell_.wait_status().value_or(0)) != 0)
    interrupted_ = young_at_release_;
}

std::vector<ProcessFacts> ScriptSteps::children() const {
  std::vector<ProcessFacts> found = is_init_ ? std::vector<ProcessFacts>() : all_children(shell_.pid());
  if (shell_.has_ended()) found.clear();  // the shell's pid may have been reused
  return found;
}

bool ScriptSteps::is_earlier(const ProcessFacts& child) const {
  return is_one_of(earlier_, child);
}

// Whether `child` is spared when the shell ends or releases.
bool ScriptSteps::may_outlive_hold(const ProcessFacts& child) const {
  return is_earlier(child) || is_under_nohup(child, last_shell_);
}

// Whether the shell may have stopped waiting because a job has ended. A signal to the script's process group
// may end only a part of a job, such as the tee(1) of a pipeline, or the script that waits for a program.
bool ScriptSteps::has_a_job_ended() const {
  const auto is_in_background = [](const auto& job) { return looks_like_background(job.front()); };
  return std::ranges::any_of(awaited_jobs_, [&](const auto& job) {
    // The end of a watchdog, for example, does not end the wait for a later job in the foreground.
    return (!is_in_background(job) || is_in_background(awaited_jobs_.back())) &&
           std::ranges::all_of(job, has_ended);
  });
}

// Adds to `interrupted_` the steps that the shell has stopped waiting for; `now` has its current children.
// A shell starts nothing new while it waits for a step. So if it has a new child and the step still runs,
// we assume that the shell is in a trap for a fatal signal. record() notices if the shell comes back to the
// step, as it may after `step & wait`.
void ScriptSteps::find_interrupted(const std::vector<ProcessFacts>& now) {
  const auto was_awaited = [this](const ProcessFacts& child) { return is_one_of(all_at_last_check_, child); };
  if (awaited_.empty() || std::ranges::all_of(now, was_awaited) || has_a_job_ended()) return;
  const auto shell = facts_of(shell_.pid());
  if (!shell || !is_shell(*shell) || is_interactive_shell(*shell)) return;
  // Even under nohup(1), a job is part of the work if the shell has surely waited for it. That is true of the
  // last job if it is in the foreground, and of all jobs if no other job explains the shell's `wait`.
  const bool are_all_awaited = std::ranges::all_of(awaited_jobs_, [&](const auto& job) {
    const bool is_in_background = is_background_job(job.front(), *shell);
    return is_earlier(job.front()) ? !is_in_background : is_in_background && may_outlive_hold(job.front());
  });
  for (const ProcessFacts& step : awaited_) {
    const bool is_in_foreground = is_one_of(awaited_jobs_.back(), step) && !is_background_job(step, *shell);
    if (!may_outlive_hold(step) || (!is_earlier(step) && (is_in_foreground || are_all_awaited)))
      interrupted_.push_back(step);
  }
  awaited_.clear();
  if (!interrupted_.empty()) unseen_ = {checked_at_, BootClock::now()};
}

void ScriptSteps::on_step_end(const ProcessHandle& step) {
  const auto awaited = std::ranges::find(awaited_, step.pid(), &ProcessFacts::pid);
  if (awaited != awaited_.end() && !is_interactive_ && !may_outlive_hold(*awaited) &&
      fatal_signal(step.wait_status().value_or(0)) != 0)
    unseen_ = {checked_at_, BootClock::now()};
}

// The steps that an interrupted job has started after the last check, and that have lost their parent.
std::vector<ProcessFacts> ScriptSteps::young_orphans() const {
  // If the shell adopts the orphans, the commands of its trap look like orphans.
  if (!unseen_ || getppid() == shell_.pid()) return {};
  std::vector<ProcessFacts> found = orphans_.find(unseen_->from, owns_orphan());
  std::erase_if(found, [this](const ProcessFacts& one) {
    return one.started > unseen_->until || one.pid == shell_.pid() || is_keeper(one) ||
           may_outlive_hold(one) || is_background_job(one, last_shell_);
  });
  return found;
}

// If the shell's caller adopts the orphans, as process 1 of a container does, its next command looks like an
// orphan.
bool ScriptSteps::is_caller_the_reaper() const {
  return last_shell_.parent == getppid();
}

// A step may have cleared its environment, or run as another user. The shell's process group then has to
// tell. If the shell does not lead that group, the group has the processes of the shell's caller too.
OrphanSearch::Test ScriptSteps::owns_orphan() const {
  return [this](const ProcessFacts& orphan) {
    return runs_under_hold(orphan.pid, hold_id_) ||
           (!is_init_ && getpgid(orphan.pid) == group_ &&
            (group_ == shell_.pid() || (orphan.is_hidden() && !is_caller_the_reaper())));
  };
}

// Sets `awaited_` to the steps that must not outlive the shell, which has ended. All steps of a killed
// script are unfinished work, unlike the jobs of a person who closes a terminal. The shell's status may be
// unknown or set by a trap, so a shell also counts as killed if all jobs that it waited for are still
// running.
void ScriptSteps::on_shell_end(bool is_stopping) {
  is_shell_gone_ = true;
  if (has_a_job_ended()) awaited_.clear();
  status_ = is_interactive_ ? 0 : shell_.wait_status();  // a person who closes a terminal interrupts no work
  if (!status_) survivors_.set_doubtful(doubtful_steps());
  if (status_.value_or(0) == 0 && !is_interactive_) survivors_.find_tails_and_workers(last_shell_);
  if (may_have_been_interrupted(last_shell_, status_.value_or(0)))
    awaited_.insert(awaited_.end(), read_steps_.begin(), read_steps_.end());
  if (was_shell_killed()) {
    const bool is_same_interruption = unseen_ && checked_at_ < unseen_->until + k_longest_trap;
    unseen_ = {is_same_interruption ? unseen_->from : checked_at_, BootClock::now()};
    // A hang-up also kills the script between the shell and a step that ignores SIGHUP.
    std::erase_if(awaited_, [this](const ProcessFacts& step) {
      return fatal_signal(status_.value_or(0)) != SIGHUP || step.parent == shell_.pid() ||
             !may_outlive_hold(step);
    });
    // A stop that is under way makes its own search for orphans, when its turn has come.
    if (!is_stopping)
      std::ranges::move(orphans_.find(checked_at_, owns_orphan()), std::back_inserter(awaited_));
    awaited_.insert(awaited_.end(), all_at_last_check_.begin(), all_at_last_check_.end());
  } else {
    if (status_ == 0 && !last_shell_.catches(SIGTERM)) unseen_.reset();
    below_at_last_check_.clear();
    su_sessions_.clear();
  }
  // A harmless trap interrupts `wait` too, after which the script may go on and leave its jobs behind.
  std::ranges::copy_if(interrupted_, std::back_inserter(awaited_),
                       [this](const ProcessFacts& step) { return !is_background_job(step, last_shell_); });
  std::erase_if(awaited_, [](auto& child) { return is_keeper(child) || has_ended(child); });
  set_immune_steps_apart();
}

std::vector<ProcessFacts> ScriptSteps::doubtful_steps() const {
  std::vector<ProcessFacts> steps = read_steps_;
  if (!awaited_jobs_.empty() && !is_background_job(awaited_jobs_.back().front(), last_shell_))
    steps.push_back(awaited_jobs_.back().front());
  std::erase_if(steps, [this](const ProcessFacts& step) { return may_outlive_hold(step); });
  return steps;
}

// Takes the processes that may outlive the hold out of `awaited_`. A step in the foreground that ignores
// SIGHUP is meant to outlive the shell, but it is the work too, and so keeps the lock. A process is not in
// the foreground if the shell has started another step after it, other than the next one of its pipeline.
void ScriptSteps::set_immune_steps_apart() {
  // The last check may have come before a step's nohup(1).
  for (ProcessFacts& step : awaited_)
    if (const auto now = facts_of(step.pid); now && now->ignores(SIGHUP) && !step.ignores(SIGHUP))
      step.ignored = now->ignored;
  // A shell whose last job is in the background has called `wait`, so its background jobs are its work.
  const bool has_called_wait = !awaited_jobs_.empty() && !has_a_job_ended() &&
                               is_background_job(awaited_jobs_.back().front(), last_shell_);
  std::erase_if(awaited_, [&](const ProcessFacts& child) {
    if (!may_outlive_hold(child)) return false;
    if (!is_earlier(child) && (has_called_wait || !is_background_job(child, last_shell_)))
      immune_.push_back(child);
    return true;
  });
  std::erase_if(immune_, [this](const ProcessFacts& child) {
    const ino_t output = pipe_at(child.path("fd/1"));
    const auto is_fed = [&](const ProcessFacts& step) {
      return output != 0 && pipe_at(step.path("fd/0")) == output;
    };
    const auto is_later = [&](const ProcessFacts& step) {
      return std::pair(step.started, step.pid) > std::pair(child.started, child.pid);
    };
    return std::ranges::any_of(awaited_, is_later) && std::ranges::none_of(awaited_, is_fed);
  });
}

// For a killed script. The signal may kill a subshell too, even a little later, and its step then loses its
// parent. The other descendants are found below their parents.
std::vector<ProcessFacts> ScriptSteps::orphaned_steps() const {
  std::vector<ProcessFacts> found = below_at_last_check_;
  std::erase_if(found, [this](const ProcessFacts& one) {
    return parent_of(one.pid) == one.parent || getsid(one.pid) != session_ || is_keeper(one) ||
           may_outlive_hold(one) || has_ended(one);
  });
  for (const pid_t pid : su_sessions_.empty() ? std::vector<pid_t>() : all_processes()) {
    const auto one = su_sessions_.contains(getsid(pid)) ? facts_of(pid) : std::nullopt;
    if (one && !is_keeper(*one) && !may_outlive_hold(*one) && !has_ended(*one)) found.push_back(*one);
  }
  return found;
}

// su(1) runs its command in a new session. After a signal it kills only that command, and lives on for two
// seconds. So by the time that the script ends, the command's own step has long lost its parent.
void ScriptSteps::record_su_sessions() {
  std::erase_if(su_sessions_, [](const auto& entry) { return has_ended(entry.second); });
  for (const auto* processes : {&all_at_last_check_, &below_at_last_check_})
    for (const ProcessFacts& su : *processes)
      for (const ProcessFacts& child : changes_user(su) ? all_children(su.pid) : std::vector<ProcessFacts>())
        if (getsid(child.pid) == child.pid && !may_outlive_hold(su)) su_sessions_.emplace(child.pid, su);
}

bool ScriptSteps::is_left_by_su(const ProcessFacts& step) const {
  return su_sessions_.contains(getsid(step.pid)) && parent_of(step.pid) != step.parent && !has_ended(step);
}

// While the shell still waits for su, the step that su has left stays a member of su's job.
void ScriptSteps::add_steps_left_by_su(std::vector<ProcessFacts>& job) const {
  for (const auto& earlier_job : awaited_jobs_)
    if (is_one_of(earlier_job, job.front()))
      std::ranges::copy_if(earlier_job, std::back_inserter(job),
                           [this](const ProcessFacts& step) { return is_left_by_su(step); });
}

// An orphan is no daemon if one of `steps` or the shell waits for its output, as in `start-workers | tee
// log`.
std::vector<ProcessFacts> ScriptSteps::awaited_orphans(const std::vector<ProcessFacts>& steps) const {
  std::set<ino_t> inputs;
  for (const ProcessFacts& step : steps) inputs.insert(pipe_at(step.path("fd/0")));
  for (const ProcessFacts& step : steps) inputs.erase(pipe_at(step.path("fd/1")));
  inputs.erase(0);
  const bool has_shell = !shell_.has_ended();
  if (has_shell)
    for (const char* own : {"fd/0", "fd/1"}) inputs.erase(pipe_at(last_shell_.path(own)));
  if (inputs.empty() && !(has_shell && steps.empty())) return {};
  // A pipe that the script has made is proof enough, even if the orphan has dropped its environment.
  const OrphanSearch::Test any = [](const ProcessFacts&) { return true; };
  std::vector<ProcessFacts> found = orphans_.find(begun_, has_shell ? any : owns_orphan());
  std::erase_if(found, [&](const ProcessFacts& one) {
    // The stop of a living script spares no step, not even under nohup(1).
    const bool is_spared = has_shell && !is_releasing_ ? is_earlier(one) : may_outlive_hold(one);
    return one.pid == shell_.pid() || is_spared ||
           !(inputs.contains(pipe_at(one.path("fd/1"))) ||
             (has_shell && captures_output_of(last_shell_, one)));
  });
  return found;
}

std::vector<ProcessFacts> ScriptSteps::to_stop(bool thorough) const {
  const bool has_shell = !shell_.has_ended();
  std::vector<ProcessFacts> found;
  if (!is_releasing_) found = has_shell ? children() : awaited_;
  if (is_releasing_ || has_shell) found.insert(found.end(), interrupted_.begin(), interrupted_.end());
  found.insert(found.end(), immune_.begin(), immune_.end());
  std::erase_if(found, [this](const ProcessFacts& child) { return is_earlier(child) || has_ended(child); });
  // The orphans come last, so that a parent that is dying is found either itself or by its children.
  if (is_shell_gone_ && !is_releasing_) std::ranges::move(orphaned_steps(), std::back_inserter(found));
  if (thorough) std::ranges::move(awaited_orphans(found), std::back_inserter(found));
  if (thorough) std::ranges::move(young_orphans(), std::back_inserter(found));
  return found;
}

void ScriptSteps::await_tails() {
  if (is_interactive_ || is_shell_gone_) return;
  std::vector<ProcessFacts> steps = children();
  // The release itself is no tail, nor is a step that has inherited the input of the shell's loop.
  const ino_t input = pipe_at(last_shell_.path("fd/0"));
  std::erase_if(steps, [&](const ProcessFacts& one) {
    return is_earlier(one) || is_klock(one) || pipe_at(one.path("fd/0")) == input;
  });
  survivors_.find_tails_and_workers(last_shell_, std::move(steps));
  static_cast<void>(survivors_.lasting_tails(last_shell_));
}

std::vector<ProcessFacts> ScriptSteps::steps_and_orphans() const {
  if (shell_.has_ended()) return {};
  std::vector<ProcessFacts> steps = children();
  std::ranges::move(orphans_.find(begun_, owns_orphan()), std::back_inserter(steps));
  steps = outside_inner_runs(std::move(steps));
  std::erase_if(steps,
                [this](const ProcessFacts& one) { return is_earlier(one) || one.pid == shell_.pid(); });
  return steps;
}

void ScriptSteps::await_end_of_trap(bool was_released) const {
  std::vector<ProcessFacts> steps = steps_and_orphans();
  const bool is_in_trap = was_released && !steps.empty() && ScriptText(last_shell_).releases_only_in_traps();
  await_end_of_shell_or(std::move(steps), is_in_trap ? k_longest_release : k_longest_trap);
}

void ScriptSteps::await_end_of_shell_or(std::vector<ProcessFacts> steps, Duration time) const {
  if (steps.empty()) return;
  const Instant begun = BootClock::now();
  std::vector<ProcessFacts> releases = children();
  std::erase_if(releases, std::not_fn(is_release));
  Instant limit = begun + time;
  while (!shell_.has_ended() && any_lives(steps) && BootClock::now() < limit) {
    // In an outage, the trap's `klock release` takes seconds.
    if (any_lives(releases)) limit = std::min(BootClock::now() + time, begun + k_longest_release);
    sleep_until(BootClock::now() + std::chrono::milliseconds(10), Interrupt{shell_.fd()});
  }
}

std::vector<ProcessFacts> ScriptSteps::survivors(bool was_stopped) const {
  if (!is_our_proc()) return {};
  if (!shell_.has_ended()) return survivors_.lasting_background_workers();
  const int status = (is_shell_gone_ || is_interactive_ ? status_ : shell_.wait_status()).value_or(0);
  std::vector<ProcessFacts> unseen = young_at_release_;
  std::erase_if(unseen,
                [this](const ProcessFacts& one) { return one.started + k_time_to_settle < checked_at_; });
  return survivors_.find({.shell = last_shell_,
                          .status = status,
                          .was_stopped = was_stopped,
                          .is_interactive = is_interactive_,
                          .children = all_at_last_check_,
                          .descendants = below_at_last_check_,
                          .unseen_steps = unseen});
}

std::vector<ProcessFacts> ScriptSteps::steps_that_feed_the_shell(std::vector<ProcessFacts> steps) const {
  const ino_t input = steps.empty() || is_interactive_ ? 0 : pipe_at(last_shell_.path("fd/0"));
  std::erase_if(steps, [&](const ProcessFacts& step) {
    return input == 0 || pipe_at(step.path("fd/1")) != input || may_outlive_hold(step);
  });
  return steps;
}

// A shell that has just left its loop may be in its trap for EXIT, so the steps that it has read count a
// little longer.
void ScriptSteps::note_read_steps(std::vector<ProcessFacts> read, Instant now) {
  loop_ended_at_ = read.empty() ? std::min(loop_ended_at_, now) : k_never;
  if (!read.empty() || now >= loop_ended_at_ + k_longest_doubt) {
    read_steps_ = std::move(read);
    return;
  }
  // An earlier check may have come before a step's redirection, or before its nohup(1).
  std::erase_if(read_steps_, [this](const ProcessFacts& step) {
    return pipe_at(step.path("fd/1")) == 0 || may_outlive_hold(facts_of(step.pid).value_or(step));
  });
}

std::vector<ProcessFacts> ScriptSteps::descendants_of_steps(const std::vector<ProcessFacts>& steps) const {
  std::vector<ProcessFacts> below;
  for (const ProcessFacts& step : steps)
    if (!may_outlive_hold(step)) std::ranges::move(all_descendants(step.pid), std::back_inserter(below));
  return below;
}

// Finds the shell if its standard error is a pipe. After `exec 2> >(tee log)` the logger stands in for the
// shell, because a logger cannot end while we keep its input open.
ScriptSteps::Listener ScriptSteps::find_listener(const std::vector<ProcessFacts>& steps,
                                                 const std::vector<ProcessFacts>& below) const {
  // A shell may just be starting its logger. A program that has taken the shell's place needs no step.
  if (steps.empty() && is_shell(last_shell_)) return {.pid = listener_.pid};
  const ino_t errors = is_interactive_ ? 0 : pipe_at(last_shell_.path("fd/2"));
  if (errors == 0) return {};
  const auto logger = std::ranges::find_if(steps, [&](const ProcessFacts& one) {
    return !is_earlier(one) && pipe_at(one.path("fd/0")) == errors;
  });
  const ProcessFacts& listener = logger == steps.end() ? last_shell_ : *logger;
  const auto is_redirected = [&](const ProcessFacts& step) {
    return !may_outlive_hold(step) && pipe_at(step.path("fd/2")) != errors &&
           !is_same_inode(step.path("fd/2"), listener.path("fd/2")) && !has_ended(step) &&
           getsid(step.pid) == session_;
  };
  return {listener.pid,
          std::ranges::any_of(steps, is_redirected) || std::ranges::any_of(below, is_redirected)};
}

// Groups children of the shell into jobs, each with the processes that it waits for.
std::vector<std::vector<ProcessFacts>> ScriptSteps::whole_jobs_of(
    const std::vector<ProcessFacts>& awaited) const {
  auto jobs = jobs_of(awaited);
  for (auto& job : jobs)
    if (!may_outlive_hold(job.front())) {
      add_steps_left_by_su(job);
      add_awaited_descendants(job);
    }
  return jobs;
}

// Records the children that the shell is waiting for. They cannot be found any more once the shell has been
// killed.
void ScriptSteps::record() {
  const Instant now = BootClock::now();
  const std::string activity = activity_of(last_shell_);
  std::vector<ProcessFacts> before = children();
  find_interrupted(before);
  // A shell that a signal has just woken has not shown yet whether it goes on or ends.
  const auto may_be_ending = [&] {
    return !awaited_.empty() && !has_a_job_ended() && now < checked_at_ + k_longest_doubt;
  };
  if (activity.empty() && may_be_ending()) return;
  const auto shell = before.empty() ? std::nullopt : facts_of(shell_.pid());
  if (shell && shell->state != 'Z') last_shell_ = *shell;  // the script may have set a trap meanwhile
  std::vector<ProcessFacts> awaited = before;
  const bool waits = shell && waits_for_a_child(*shell);
  if (!waits)
    std::erase_if(awaited,
                  [&](const ProcessFacts& child) { return !shell || !captures_output_of(*shell, child); });
  // Unless the shell has slept all along, it may have waited for a short step that we have not seen. A
  // shell that captures output wakes up to read it.
  const bool has_woken = waits && (activity.empty() || activity_of(*shell) != activity);
  if (has_woken || !std::ranges::equal(before, children(), is_same_process)) awaited.clear();
  const auto is_new = [this](auto& child) {
    return !is_one_of(interrupted_, child) && !may_outlive_hold(child);
  };
  if (waits && !awaited.empty() && std::ranges::none_of(awaited, is_new)) {
    interrupted_.clear();
    unseen_.reset();
  }
  std::vector<ProcessFacts> below = descendants_of_steps(before);
  auto jobs = whole_jobs_of(awaited);
  std::vector<ProcessFacts> read = steps_that_feed_the_shell(before);
  const Listener listener = find_listener(before, below);
  std::vector<ProcessFacts> attached = survivors_.attached_among(before, last_shell_);
  if (activity_of(last_shell_) != activity && may_be_ending()) return;
  // A dying shell loses its descriptors and children before it counts as ended.
  if (facts_of(shell_.pid()).value_or(last_shell_).is_exiting || shell_.has_ended()) return;
  note_read_steps(std::move(read), now);
  survivors_.record(last_shell_, std::move(attached), awaited);
  listener_ = listener;
  below_at_last_check_ = std::move(below);
  awaited_jobs_ = std::move(jobs);
  awaited_.clear();
  for (const auto& job : awaited_jobs_) awaited_.insert(awaited_.end(), job.begin(), job.end());
  all_at_last_check_ = std::move(before);
  checked_at_ = now;
  record_su_sessions();
}

}  // namespace klock
