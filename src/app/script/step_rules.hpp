// SPDX-License-Identifier: MIT
// Decides from snapshots which steps of a script must not outlive its hold; klock-signals(7) states the
// rules. All functions are pure: they read neither /proc nor a clock.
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
