// SPDX-License-Identifier: MIT
// Finds the processes that may still be at a script's work after the script has ended. The result is good for
// a warning, but too uncertain for a signal; script_steps.hpp finds the processes to stop.
#pragma once

#include "app/keeper/orphan_search.hpp"
#include "proc/background_workers.hpp"
#include "proc/process_facts.hpp"
#include "supervise/signals.hpp"

#include <optional>
#include <string>
#include <vector>

namespace klock {

// All functions read /proc. Only one thread may use the object.
class SurvivorSearch {
 public:
  struct ScriptEnd {
    const ProcessFacts& shell;  // as last seen alive
    int status;                 // the shell's wait status; 0 if it is unknown
    bool was_stopped;           // by the keeper
    bool is_interactive;
    const std::vector<ProcessFacts>& children;      // of the shell, when it was last seen
    const std::vector<ProcessFacts>& descendants;   // of those children
    const std::vector<ProcessFacts>& unseen_steps;  // children at the release that no check has seen at work

    bool was_interrupted() const { return was_stopped || is_interruption(status); }
    bool has_succeeded() const { return !was_stopped && status == 0; }
  };

  // Create it in the keeper, before `klock acquire` ends. Tags the shell. `earlier` are the shell's children
  // from before the hold.
  SurvivorSearch(pid_t shell, std::string hold_id, std::vector<ProcessFacts> earlier);

  // The steps in the foreground that have left the session, but kept the shell's output.
  std::vector<ProcessFacts> attached_among(std::vector<ProcessFacts> steps, const ProcessFacts& shell) const;
  // Call it regularly while the shell lives, with those steps and the children that the shell is waiting for.
  void record(const ProcessFacts& shell, std::vector<ProcessFacts> attached,
              const std::vector<ProcessFacts>& awaited);
  // These steps count as unfinished even if the shell seems to have succeeded.
  void set_doubtful(std::vector<ProcessFacts> steps) { doubtful_ = std::move(steps); }
  // Call it when the shell seems to have succeeded, or releases and still has `children`. See
  // is_unfinished_tail() and BackgroundWorkers.
  void find_tails_and_workers(const ProcessFacts& shell, std::vector<ProcessFacts> children = {});
  // Waits up to two seconds for those tails, and returns the rest.
  std::vector<ProcessFacts> lasting_tails(const ProcessFacts& shell) const;
  std::vector<ProcessFacts> lasting_background_workers() const;  // see BackgroundWorkers::lasting()
  bool has_tails_or_workers() const { return !tails_.empty() || !workers_.empty(); }
  // Whether a signal is likely to end the shell with the status 0.
  bool is_success_doubtful(const ProcessFacts& shell) const;

  // Gives the processes k_time_to_end, and tails k_time_for_tail. Reads all of /proc, unless the shell has
  // ended normally and without a trap for a signal.
  std::vector<ProcessFacts> find(const ScriptEnd& end) const;
  void untag_shell() const { likely_orphans_.untag_shell(); }

 private:
  bool is_earlier(const ProcessFacts& child) const { return is_one_of(earlier_, child); }
  std::vector<ProcessFacts> earlier_workers() const;
  std::vector<ProcessFacts> candidates(const ScriptEnd& end) const;
  std::vector<ProcessFacts> interrupted_steps(const ScriptEnd& end) const;
  std::vector<ProcessFacts> lasting(const ScriptEnd& end) const;

  const std::string hold_id_;
  const pid_t session_;
  const pid_t acquirer_;  // the klock that has started our keeper
  const std::vector<ProcessFacts> earlier_;
  const Instant begun_ = BootClock::now();
  std::vector<ProcessFacts> coprocesses_;  // earlier processes to which the shell can send work
  std::vector<ProcessFacts> attached_;
  std::vector<ProcessFacts> doubtful_;
  std::vector<ProcessFacts> tails_;
  std::vector<ProcessFacts> workers_;
  std::optional<BackgroundWorkers> background_;  // if /proc shows the shell
  ino_t input_ = 0;                              // the shell's standard input at the start, if that is a pipe
  LikelyOrphans likely_orphans_;
  bool text_traps_term_ = false;
  bool text_traps_with_success_ = false;
  bool is_program_ = false;  // a program that catches TERM has been seen in the shell's place
};

}  // namespace klock
