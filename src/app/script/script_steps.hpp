// SPDX-License-Identifier: MIT
// Follows the steps of a script for its keeper: takes the snapshots (script_snapshot.hpp), and acts on what
// step_rules.hpp decides.
#pragma once

#include "app/keeper/process_stop.hpp"
#include "app/keeper/script_tag.hpp"
#include "app/script/step_rules.hpp"

#include <string>
#include <vector>

namespace klock {

// A search for orphans may wait 100 ms for them to finish their exec. Only one thread may use the object.
class ScriptSteps {
 public:
  // Create it in the keeper, before `klock acquire` ends. `shell` must outlive this object.
  ScriptSteps(const ProcessHandle& shell, std::string hold_id);

  // Call it regularly while the shell lives.
  void look();
  const StepNotes& notes() const { return notes_; }
  // Call it when a child of the shell has ended, before any other function.
  void on_step_end(const ProcessHandle& step);

  // Call it once, when the shell has ended. Unless the keeper `is_stopping` the script, may wait two seconds
  // for the tail of a pipeline.
  void on_shell_end(bool is_stopping);
  bool is_shell_gone() const { return is_shell_gone_; }
  // After on_shell_end(): whether a step goes on that keeps the lock, and whether steps have to be stopped.
  bool keep_the_lock();
  bool were_cut_short();

  // Call it when the script asks for the release. Returns true if steps have to be stopped first, and
  // otherwise waits for the tail of a pipeline. If only the script's end can tell, calls `answer` and waits a
  // second for that end. `answer` lets `klock release` return, and may be empty.
  bool prepare_release(const std::function<void()>& answer);
  bool is_releasing() const { return is_releasing_; }

  // The processes of a stop, without the shell and the times. The result refers to this object.
  StopPlan stop_plan();
  // After a stop: the script's processes that go on. Reads all of /proc, and may take two seconds.
  std::vector<ProcessFacts> survivors() const;
  void untag_shell() const { tag_.remove(); }  // call it at the end of the hold

 private:
  ScriptSnapshot snapshot(const std::vector<ProcessFacts>& orphans = {});
  OrphanSearch::Test owns_orphan() const;
  std::vector<ProcessFacts> to_stop(bool thorough);
  std::vector<ProcessFacts> members_of_su_sessions() const;
  std::vector<ProcessFacts> orphans_of(const std::optional<Gap>& gap) const;
  std::vector<ProcessFacts> awaited_orphans(const Steps& steps);
  void await_end_of_shell_or(const Steps& steps) const;
  void await_tails();

  const ProcessHandle& shell_;
  SnapshotReader reader_;
  StepNotes notes_;
  const Instant begun_ = notes_.last.taken;
  const ino_t first_input_ = notes_.last.shell.input;
  OrphanSearch orphans_;
  const ScriptTag tag_;
  Verdict verdict_;  // for the release, or else for the shell's end
  bool was_shell_killed_ = false;
  bool is_shell_gone_ = false;
  bool is_releasing_ = false;
};

}  // namespace klock
