// SPDX-License-Identifier: MIT
#include "app/script/step_rules.hpp"

#include "supervise/signals.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace klock {
namespace {

// Snapshots come a second apart, so the doubt has to outlast one of them.
constexpr Duration k_longest_doubt = k_longest_trap + std::chrono::milliseconds(500);

bool has_step(const Steps& steps, const ProcessFacts& process) {
  return std::ranges::any_of(steps, [&](const Step& one) { return is_same_process(one, process); });
}

template <typename Test>
Steps steps_where(const Steps& steps, Test test) {
  Steps found;
  std::ranges::copy_if(steps, std::back_inserter(found), test);
  return found;
}

Steps members_of(const std::vector<Steps>& pipelines) {
  Steps members;
  for (const Steps& pipeline : pipelines) members.insert(members.end(), pipeline.begin(), pipeline.end());
  return members;
}

// Returns those of `steps` that still live, as they are `now`.
Steps living(const Steps& steps, const ScriptSnapshot& now) {
  return steps_where(now.steps, [&](const Step& one) { return has_step(steps, one); });
}

bool may_outlive_hold(const Step& step, const Step& shell) {
  return step.is_earlier || is_under_nohup(step, shell);
}

bool is_service(const Step& step, const Step& shell) {
  return is_under_nohup(step, shell) || step.session != shell.session;
}

bool has_ending_trap(const Step& shell) {
  return shell.catches(SIGTERM) || shell.catches(SIGHUP);
}

std::vector<Steps> pipelines_of(const Steps& siblings) {
  std::vector<Steps> pipelines;
  ino_t output = 0;
  for (const Step& step : siblings) {
    if (output == 0 || step.input != output) pipelines.emplace_back();
    pipelines.back().push_back(step);
    output = step.output;
  }
  return pipelines;
}

// A member with several pipelines of its own may be waiting for only one of them, so none of those is added.
void add_awaited_descendants(Steps& pipeline, const ScriptSnapshot& now) {
  for (std::size_t i = 0; i < pipeline.size(); ++i) {  // NOLINT(modernize-loop-convert): the list grows
    if (pipeline[i].wait != Wait::child) continue;
    const std::vector<Steps> below = pipelines_of(children_in(now, pipeline[i].pid));
    if (below.size() == 1 && !is_background_job(below[0][0], pipeline[i]))
      pipeline.insert(pipeline.end(), below[0].begin(), below[0].end());
  }
}

std::vector<Steps> awaited_pipelines(const StepNotes& notes, const ScriptSnapshot& now) {
  std::vector<Steps> pipelines =
      pipelines_of(steps_where(children_in(now, now.shell.pid), [&](const Step& child) {
        return now.shell.wait == Wait::child || child.reading == Reading::whole;
      }));
  // After a signal su(1) kills only its command, and lives on for two seconds. The command's step stays in
  // su's pipeline.
  for (const Step& step : now.steps) {
    if (!step.is_orphan || !notes.su_sessions.contains(step.session)) continue;
    for (const Steps& before : notes.awaited)
      for (Steps& pipeline : pipelines)
        if (has_step(before, step) && has_step(before, pipeline.front())) pipeline.push_back(step);
  }
  for (Steps& pipeline : pipelines) add_awaited_descendants(pipeline, now);
  return pipelines;
}

// Whether nothing but a signal can have ended the shell's wait. A signal to the script's process group may
// end a part of a pipeline, such as its tee(1). The end of a job in the background does not end the wait for
// one in the foreground.
bool is_wait_unfinished(const StepNotes& notes, const ScriptSnapshot& now) {
  const auto lives = [&](const Step& step) { return has_step(now.steps, step); };
  const auto is_in_background = [](const Steps& pipeline) { return looks_like_background(pipeline.front()); };
  return !notes.awaited.empty() && std::ranges::all_of(notes.awaited, [&](const Steps& pipeline) {
    return (is_in_background(pipeline) && !is_in_background(notes.awaited.back())) ||
           std::ranges::any_of(pipeline, lives);
  });
}

// A shell starts nothing while it waits. So if its wait is unfinished and it has a new child, it is in a
// trap.
void note_interruption(StepNotes& notes, const ScriptSnapshot& now) {
  const Step& shell = now.shell;
  const auto is_new_child = [&](const Step& one) {
    return one.parent == shell.pid && !has_step(notes.last.steps, one);
  };
  if (!now.is_script || std::ranges::none_of(now.steps, is_new_child) || !is_wait_unfinished(notes, now))
    return;
  // A step under nohup(1) counts if the shell has surely waited for it: it is in the foreground, or no other
  // job explains the `wait`.
  const bool are_all_awaited = std::ranges::all_of(notes.awaited, [&](const Steps& pipeline) {
    const Step& first = pipeline.front();
    return is_background_job(first, shell) ? !first.is_earlier && is_under_nohup(first, shell)
                                           : first.is_earlier;
  });
  for (const Step& step : living(members_of(notes.awaited), now)) {
    const bool is_in_foreground = has_step(notes.awaited.back(), step) && !is_background_job(step, shell);
    if (step.is_earlier || (is_under_nohup(step, shell) && !is_in_foreground && !are_all_awaited)) continue;
    notes.interrupted.push_back(step);
    notes.gap = {notes.last.taken, now.taken};
  }
  notes.awaited.clear();
}

// A shell that has just left its loop may be in a trap, so its streams count a little longer.
void note_streams(StepNotes& notes, const ScriptSnapshot& now) {
  Steps read = steps_where(now.steps,
                           [&](const Step& one) { return one.reading == Reading::stream && !one.is_orphan; });
  notes.streams_end = read.empty() ? std::min(notes.streams_end, now.taken) : k_never;
  if (read.empty() && now.taken < notes.streams_end + k_longest_doubt) read = living(notes.streams, now);
  notes.streams = steps_where(
      read, [&](const Step& one) { return one.output != 0 && !may_outlive_hold(one, now.shell); });
}

void note_su_sessions(StepNotes& notes, const ScriptSnapshot& now) {
  std::erase_if(notes.su_sessions, [&](const auto& entry) { return !has_step(now.steps, entry.second); });
  for (const Step& su : steps_where(now.steps, changes_user))
    for (const Step& child : children_in(now, su.pid))
      if (child.session == child.pid) notes.su_sessions.emplace(child.pid, su);
}

// The steps that a trap may have interrupted before a snapshot has shown the shell's wait. They have none of
// the signs of a job in the background: ignored signals, /dev/null as input, a group of their own, or a pipe
// from or to the shell.
Steps young_foreground_steps(const StepNotes& notes, const ScriptSnapshot& now) {
  const Step& shell = now.shell;
  const auto releases = [&](const Step& one) {
    return one.is_release ||
           (is_wrapper(one) && std::ranges::any_of(children_in(now, one.pid), &Step::is_release));
  };
  const Steps children = children_in(now, shell.pid);
  // The end of process 1 would kill the keeper before its release.
  if (!now.is_script || shell.pid == 1 || std::ranges::none_of(children, releases)) return {};
  std::vector<Steps> pipelines = pipelines_of(children);
  std::erase_if(pipelines, [&](const Steps& pipeline) {
    const Step& first = pipeline.front();
    const ino_t output = pipeline.back().output;
    return first.started + k_longest_doubt < notes.last.taken || may_outlive_hold(first, shell) ||
           first.only_forked || first.ignores(SIGINT) || first.ignores(SIGQUIT) || first.has_no_input ||
           first.group != shell.group || (first.input != 0 && first.input != shell.input) ||
           (output != 0 && output != shell.output) || std::ranges::any_of(pipeline, releases);
  });
  return members_of(pipelines);
}

Verdict decide_release(StepNotes notes, const ScriptSnapshot& now, std::optional<int> status) {
  if (!notes.has_trap && !has_ending_trap(now.shell)) return {};
  note_interruption(notes, now);
  Verdict verdict{
      .stop = living(notes.interrupted, now), .undecided = living(notes.streams, now), .gap = notes.gap};
  bool is_interrupted = status.value_or(0) != 0;
  if (verdict.stop.empty() && verdict.undecided.empty()) {
    verdict.undecided = young_foreground_steps(notes, now);
    is_interrupted = fatal_signal(status.value_or(0)) != 0;
  }
  if (is_interrupted)
    verdict.stop.insert(verdict.stop.end(), verdict.undecided.begin(), verdict.undecided.end());
  if (status) verdict.undecided.clear();
  return verdict;
}

// The steps that the shell is known to have left unfinished, whether or not it was killed.
Steps unfinished_steps(const StepNotes& notes, const ScriptSnapshot& now, std::optional<int> status) {
  const bool has_failed = status.value_or(0) != 0;
  Steps steps = is_wait_unfinished(notes, now) ? members_of(notes.awaited) : Steps();
  // /proc cannot tell a stream from a command substitution in every shell.
  if (!status && std::ranges::any_of(steps, [](const Step& one) { return one.reading != Reading::none; }))
    std::erase_if(steps, [&](const Step& one) {
      return one.session != now.shell.session && !notes.su_sessions.contains(one.session);
    });
  // A harmless trap interrupts `wait` too, after which the script may go on and leave its jobs behind.
  for (const Step& step : notes.interrupted)
    if (!is_background_job(step, now.shell) || (has_failed && notes.has_trap && !is_service(step, now.shell)))
      steps.push_back(step);
  for (const Step& step : living(notes.streams, now))
    if (has_failed && !is_under_nohup(step, now.shell) &&
        !(is_passed_on(*status) && is_service(step, now.shell)))
      steps.push_back(step);
  return steps;
}

// The steps that end with a shell whose wait `status` names a signal.
Steps steps_of_killed_shell(const StepNotes& notes, const ScriptSnapshot& now, int status) {
  const Step& shell = now.shell;
  const Steps unfinished = unfinished_steps(notes, now, status);
  const Steps children = children_in(notes.last, shell.pid);
  return steps_where(now.steps, [&](const Step& step) {
    const bool is_unfinished = has_step(unfinished, step);
    if (is_passed_on(status) && is_service(step, shell) && !is_unfinished) return false;
    const bool is_in_session = step.session == shell.session;
    if (has_step(children, step) || (is_in_session && !has_step(notes.last.steps, step))) return true;
    // A hang-up also kills the script between the shell and a step that ignores SIGHUP.
    if (is_under_nohup(step, shell)) return is_unfinished && fatal_signal(status) == SIGHUP;
    const auto before = std::ranges::find(notes.last.steps, step.pid, &Step::pid);
    const bool had_left = before != notes.last.steps.end() && before->is_orphan;
    return is_unfinished || (is_in_session && !had_left) || notes.su_sessions.contains(step.session);
  });
}

// A step under nohup(1) is meant to outlive the shell. If the shell was waiting for it, it is the work too.
// It was not in the foreground if the shell has started another pipeline after it.
bool keeps_lock(const Step& step, const Steps& stopped, const Step& shell, bool has_called_wait) {
  const auto is_fed = [&](const Step& other) { return step.output != 0 && other.input == step.output; };
  const auto is_later = [&](const Step& other) {
    return std::pair(other.started, other.pid) > std::pair(step.started, step.pid) &&
           std::ranges::count(stopped, other.parent, &Step::pid) == 0;
  };
  return !step.is_earlier && is_under_nohup(step, shell) &&
         (has_called_wait || !is_background_job(step, shell)) &&
         (std::ranges::none_of(stopped, is_later) || std::ranges::any_of(stopped, is_fed));
}

Verdict decide_end(const StepNotes& notes, const ScriptSnapshot& now, std::optional<int> status) {
  if (status == 0 && !notes.has_trap) return {};
  Verdict verdict{.gap = notes.gap};
  Steps steps;
  if (status && fatal_signal(*status) != 0) {
    steps = steps_of_killed_shell(notes, now, *status);
    const bool is_same_interruption = notes.gap && notes.last.taken < notes.gap->until + k_longest_trap;
    verdict.gap = {is_same_interruption ? notes.gap->from : notes.last.taken, now.taken};
    verdict.spares_services =
        is_passed_on(*status) && living(unfinished_steps(notes, now, status), now).empty();
  } else {
    steps = living(unfinished_steps(notes, now, status), now);
  }
  // A shell whose last job is in the background has called `wait`.
  const bool has_called_wait =
      is_wait_unfinished(notes, now) && is_background_job(notes.awaited.back().front(), now.shell);
  verdict.stop = steps_where(steps, [&](const Step& one) { return !may_outlive_hold(one, now.shell); });
  verdict.keep_lock = steps_where(
      steps, [&](const Step& one) { return keeps_lock(one, verdict.stop, now.shell, has_called_wait); });
  return verdict;
}

}  // namespace

Steps children_in(const ScriptSnapshot& snapshot, pid_t parent) {
  return steps_where(snapshot.steps, [&](const Step& one) { return one.parent == parent; });
}

std::vector<ProcessFacts> noted_processes(const StepNotes& notes) {
  std::vector<ProcessFacts> noted;
  for (const Step& step : notes.last.steps)
    if (!step.is_orphan || has_step(notes.interrupted, step) || has_step(members_of(notes.awaited), step))
      noted.push_back(step);
  return noted;
}

StepNotes take_notes(StepNotes notes, const ScriptSnapshot& now) {
  if (now.has_ended) return notes;
  note_interruption(notes, now);
  // A shell that a signal has just woken has not shown yet whether it goes on or ends.
  if (now.shell.state != 'S' && now.taken < notes.last.taken + k_longest_doubt &&
      is_wait_unfinished(notes, now))
    return notes;
  notes.awaited = awaited_pipelines(notes, now);
  notes.interrupted = living(notes.interrupted, now);
  const bool is_back_in_wait =
      now.shell.wait == Wait::child && std::ranges::all_of(now.steps, [&](const Step& one) {
        return one.parent != now.shell.pid || has_step(notes.interrupted, one) ||
               may_outlive_hold(one, now.shell);
      });
  if (is_back_in_wait) {
    notes.interrupted.clear();
    notes.gap.reset();
  }
  note_streams(notes, now);
  note_su_sessions(notes, now);
  // A trap may remove itself while it runs.
  notes.has_trap = has_ending_trap(now.shell) || (notes.has_trap && notes.gap);
  notes.last = now;
  return notes;
}

StepNotes note_killed_step(StepNotes notes, pid_t pid, Instant now) {
  for (const Step& step : members_of(notes.awaited))
    if (step.pid == pid && !may_outlive_hold(step, notes.last.shell)) notes.gap = {notes.last.taken, now};
  return notes;
}

Verdict decide(const StepNotes& notes, const ScriptSnapshot& now, const ScriptEnd& end) {
  return end.is_release ? decide_release(notes, now, end.status) : decide_end(notes, now, end.status);
}

bool is_of_gap(const ProcessFacts& orphan, const Gap& gap, const ProcessFacts& shell) {
  return orphan.started <= gap.until && orphan.pid != shell.pid && !is_under_nohup(orphan, shell) &&
         !is_background_job(orphan, shell);
}

}  // namespace klock
