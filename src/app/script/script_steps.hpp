// SPDX-License-Identifier: MIT
// Follows the steps of a script that holds a lock, so that its keeper knows which processes must not outlive
// the hold.
#pragma once

#include "app/keeper/orphan_search.hpp"
#include "app/script/survivor_search.hpp"
#include "proc/process_facts.hpp"
#include "proc/process_handle.hpp"

#include <map>
#include <string>
#include <vector>

namespace klock {

// A step is a child that the shell has started since it acquired. All functions read /proc, and may wait
// 100 ms for orphans to finish their exec. Only one thread may use the object.
class ScriptSteps {
 public:
  // `shell` must outlive this object.
  ScriptSteps(const ProcessHandle& shell, std::string hold_id);

  // Call record() regularly while the shell lives, and on_shell_end() once when it has ended.
  void record();
  void on_shell_end(bool is_stopping = false);
  pid_t youngest() const;  // of the living children at the last record(); 0 if there is none
  // Call it when that child has ended, before any other function.
  void on_step_end(const ProcessHandle& step);
  bool is_shell_gone() const { return is_shell_gone_; }
  // Whether a step ran in a session of su(1) or the like at the last record().
  bool has_su_session() const { return !su_sessions_.empty(); }

  // After on_shell_end(): whether a step goes on that is not to be stopped, and under whose work the lock has
  // to stay.
  bool keep_the_lock();
  // After on_shell_end(): whether the shell has left steps behind that have to be stopped.
  bool were_cut_short() const;
  bool may_have_left_work() const;  // see KeptWork

  // Call it when the script asks for the release. Returns true if a trap has interrupted steps, which have to
  // be stopped first. to_stop() then returns only those. If only the script's end can tell that, calls
  // `answer` and waits a second for that end. `answer` is empty if the caller cannot let `klock release`
  // return.
  bool prepare_release(const std::function<void()>& answer);
  bool is_releasing() const { return is_releasing_; }

  // The living processes with which a stop begins.
  // Only a `thorough` search reads the orphans of the whole host.
  std::vector<ProcessFacts> to_stop(bool thorough = true) const;
  // Before a release by the living shell, waits up to two seconds for the tail of its last pipeline.
  void await_tails();
  // After a release beside living steps, waits up to a second for the shell to end. Only its status tells
  // that the release came from a trap for a fatal signal. Waits up to ten seconds if the lock `was_released`
  // already, and the script releases only in traps.
  void await_end_of_trap(bool was_released) const;
  // See SurvivorSearch::find(). While the shell lives, finds only the orphans that await_tails() has taken
  // for workers.
  std::vector<ProcessFacts> survivors(bool was_stopped) const;
  // See KeptWork. It goes by record(), and is 0 before a shell's first step.
  pid_t listener_to_keep(bool can_lose_hold) const;
  // Recognises a young orphan as a step. The result refers to this object.
  OrphanSearch::Test owns_orphan() const;
  void untag_shell() const { survivors_.untag_shell(); }  // call it at the end of the hold

 private:
  struct Span {
    Instant from;
    Instant until;
  };

  std::vector<ProcessFacts> children() const;
  std::vector<ProcessFacts> young_steps() const;
  void await_end_of_shell_or(std::vector<ProcessFacts> steps, Duration time) const;
  std::vector<ProcessFacts> steps_and_orphans() const;
  bool seems_interrupted(std::vector<ProcessFacts> steps, const ProcessFacts& shell) const;
  void await_end_beside_young_steps(const std::function<void()>& answer);
  bool is_earlier(const ProcessFacts& child) const;
  bool may_outlive_hold(const ProcessFacts& child) const;
  bool was_shell_killed() const;  // false if on_shell_end() has not learnt the status
  bool has_a_job_ended() const;
  bool is_caller_the_reaper() const;
  void find_interrupted(const std::vector<ProcessFacts>& now);
  struct Listener {
    pid_t pid = 0;
    bool has_redirected_step = false;  // a step writes its errors elsewhere
  };
  Listener find_listener(const std::vector<ProcessFacts>& steps,
                         const std::vector<ProcessFacts>& below) const;
  std::vector<ProcessFacts> steps_that_feed_the_shell(std::vector<ProcessFacts> steps) const;
  std::vector<std::vector<ProcessFacts>> whole_jobs_of(const std::vector<ProcessFacts>& awaited) const;
  std::vector<ProcessFacts> descendants_of_steps(const std::vector<ProcessFacts>& steps) const;
  std::vector<ProcessFacts> doubtful_steps() const;
  void note_read_steps(std::vector<ProcessFacts> read, Instant now);
  void set_immune_steps_apart();
  std::vector<ProcessFacts> orphaned_steps() const;
  std::vector<ProcessFacts> young_orphans() const;
  std::vector<ProcessFacts> awaited_orphans(const std::vector<ProcessFacts>& steps) const;
  void record_su_sessions();
  bool is_left_by_su(const ProcessFacts& step) const;
  void add_steps_left_by_su(std::vector<ProcessFacts>& job) const;

  const ProcessHandle& shell_;
  const std::string hold_id_;
  const pid_t session_;
  const pid_t group_;
  const bool is_init_;  // with --pid 1; the services and orphans below an init are no steps
  const std::vector<ProcessFacts> earlier_;  // the shell's children from before the hold
  ProcessFacts last_shell_;                  // as last seen alive
  std::vector<ProcessFacts> awaited_;        // the processes that the shell was waiting for at the last check
  std::vector<std::vector<ProcessFacts>> awaited_jobs_;  // the same, grouped into jobs
  std::vector<ProcessFacts> all_at_last_check_;  // all the shell's children at the last check, awaited or not
  std::vector<ProcessFacts> below_at_last_check_;  // the descendants of those children
  std::map<pid_t, ProcessFacts>
      su_sessions_;                   // the sessions that su and the like have made, and their makers
  std::vector<ProcessFacts> immune_;  // steps that ignore SIGHUP, and keep the lock after the shell's end
  std::vector<ProcessFacts> interrupted_;       // steps that the shell has stopped waiting for
  std::vector<ProcessFacts> read_steps_;        // those that wrote to the shell's stdin at a recent check
  Instant loop_ended_at_{};                     // the first check since then that has found none
  std::vector<ProcessFacts> young_at_release_;  // see young_steps()
  std::optional<int> status_;                   // the shell's wait status, if on_shell_end() has learnt it
  std::optional<Span> unseen_;                  // from a check until the interruption that has followed it
  const Instant begun_ = BootClock::now();
  Instant checked_at_ = begun_;  // when the last check began
  OrphanSearch orphans_;
  SurvivorSearch survivors_{shell_.pid(), hold_id_, earlier_};
  bool is_shell_gone_ = false;
  bool is_interactive_ = false;
  bool is_releasing_ = false;
  Listener listener_;
};

}  // namespace klock
