// SPDX-License-Identifier: MIT
// Decides from snapshots which steps of a script must not outlive its hold. klock-signals(7) has the outcomes
// for users. All functions are pure: they read neither /proc nor a clock.
//
// A step is a process that the shell has started since `acquire`, and that still descends from the shell or
// whose output the script reads. After each step, and once a second, the keeper notes the pipelines that the
// shell is waiting for. When the shell releases or ends, these rules apply:
// 1. If a shell without a trap for SIGTERM or SIGHUP releases, or is known to have exited with 0, nothing is
//    signalled. bash's trap for EXIT counts as such a trap, and zsh and mksh always catch SIGHUP.
// 2. Otherwise the keeper checks the noted pipelines. If all still run, a signal has interrupted the wait,
//    and the keeper stops them first.
// 3. If the shell is killed, all steps are stopped. Before Linux 6.15 the keeper may not learn the shell's
//    status, and then only rule 2 applies. A shell that exits with 129, 130, 131, 137 or 143 counts as
//    killed, but its processes under nohup(1) or in their own session are spared.
// 4. Reading is not waiting. A coprocess or `<(step)` from which the shell reads is stopped only if the
//    script fails or is killed. If such a script has a trap, the hold outlasts `klock release` by up to a
//    second. `x=$(step)` is a wait.
// 5. The shell's end stops no step under nohup(1), unless the shell ignores SIGHUP too. If the shell was
//    waiting for that step, the step keeps the lock.
#pragma once

#include "app/script/script_snapshot.hpp"

#include <map>
#include <optional>
#include <vector>

namespace klock {

// How long a shell may take from a signal, or from the end of a loop, until it shows whether it goes on.
inline constexpr Duration k_longest_trap = std::chrono::seconds(1);

// The time from a snapshot until an interruption. Steps that began in it are in no snapshot.
struct Gap {
  Instant from;
  Instant until;
};

// What the keeper remembers of the living shell. The keeper is not the shell's parent, so after the shell's
// end only these notes tell a killed `step & wait` from a successful `daemon &`.
struct StepNotes {
  ScriptSnapshot last;
  // The pipelines that the shell was waiting for, each with the processes that its members were waiting for.
  std::vector<Steps> awaited = {};
  Steps interrupted = {};         // the shell was waiting for them, and has then started something else
  Steps streams = {};             // the shell was reading from them
  Instant streams_end = k_never;  // the first snapshot that has shown none of them
  std::map<pid_t, Step> su_sessions =
      {};  // the sessions that su(1) and the like have made, with their makers
  std::optional<Gap> gap = {};
  bool has_trap = false;  // for SIGTERM or SIGHUP
};

// The processes that the next snapshot has to include if they live.
std::vector<ProcessFacts> noted_processes(const StepNotes& notes);

// Returns the notes after a further snapshot.
StepNotes take_notes(StepNotes notes, const ScriptSnapshot& now);
// Returns the notes after a signal has killed the process `pid`.
StepNotes note_killed_step(StepNotes notes, pid_t pid, Instant now);

struct ScriptEnd {
  bool is_release = false;         // false: the shell has ended without a release
  std::optional<int> status = {};  // the shell's wait status; nullopt if it is unknown, or the shell lives
};

struct Verdict {
  Steps stop = {};       // with their descendants, parents first
  Steps keep_lock = {};  // the hold lasts until they have ended
  Steps undecided = {};  // at a release: only the shell's status can tell whether they have to be stopped
  std::optional<Gap> gap = {};   // the orphans that is_of_gap() accepts are stopped too
  bool spares_services = false;  // daemons and processes under nohup(1) are not stopped as descendants
};

// `now` is the snapshot at the release or after the shell's end. For a killed shell it includes the orphans
// that have begun since `notes.last`, and the members of `notes.su_sessions`.
Verdict decide(const StepNotes& notes, const ScriptSnapshot& now, const ScriptEnd& end);

// Whether an orphan of the script that has begun at `gap.from` or later was a step in the foreground.
bool is_of_gap(const ProcessFacts& orphan, const Gap& gap, const ProcessFacts& shell);

Steps children_in(const ScriptSnapshot& snapshot, pid_t parent);

}  // namespace klock
