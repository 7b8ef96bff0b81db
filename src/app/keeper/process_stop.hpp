// SPDX-License-Identifier: MIT
// Stops processes that are not our children, as a keeper has to: first a signal, then SIGKILL.
#pragma once

#include "app/keeper/orphan_search.hpp"
#include "proc/process_facts.hpp"
#include "proc/process_handle.hpp"
#include "util/backoff.hpp"

#include <signal.h>

#include <functional>
#include <vector>

namespace klock {

struct StopPlan {
  // Returns the processes to stop; their descendants are stopped too. The function is called repeatedly, and
  // may skip a costly search unless `thorough` is true.
  std::function<std::vector<ProcessFacts>(bool thorough)> find;
  // Optional: processes to stop that are known without a search. If the first thorough search has to wait for
  // its turn (search_turn.hpp), they get their signal before that search.
  std::vector<ProcessFacts> known = {};
  // Optional. Called for a process that began and lost its parent during the stop. Returns true if that
  // process belongs to the work, and has to be stopped too.
  OrphanSearch::Test owns_orphan = {};
  // Called before a thorough search once all known processes are dead. It may wait until `limit`.
  std::function<void(Instant limit)> before_last_search = [](Instant) {};
  // Optional. Returns true for a descendant that is left alone.
  std::function<bool(const ProcessFacts& parent, const ProcessFacts& child)> spares = {};
  int signal = SIGTERM;
  Duration grace{};  // the time between `signal` and SIGKILL

  // Optional: the shell that has started the processes, which gets its own signal and grace period. Processes
  // that the shell starts after the signal belong to its trap, and get the shell's grace period too.
  const ProcessHandle* shell = nullptr;
  int shell_signal = SIGTERM;
  Duration shell_grace{};
  std::function<void()> on_shell_overdue = [] {};  // called before each SIGKILL that is due to the shell
};

// Returns the signal to send to `process`: `signal`, but HUP in place of TERM for an interactive shell, which
// ignores TERM.
int signal_for(const ProcessFacts& process, int signal);

// Carries out one StopPlan. No call waits for a process to end, but tend() may wait 100 ms for orphans to
// finish their exec, and for its turn to search once all known processes are dead. Without /proc only the
// shell is stopped. Only one thread may use this object.
class ProcessStop {
 public:
  // Sends the first signals, each with a SIGCONT.
  explicit ProcessStop(StopPlan plan);

  // Searches for new processes, and sends SIGKILL to those whose grace period is over; `limit` cuts the grace
  // periods short. Returns the time at which to call tend() again.
  Instant tend(Instant limit);

  // From now on the shell and the processes of its trap are left alone, and StopPlan::find is not called.
  void spare_shell();
  bool has_spared_shell() const { return has_spared_shell_; }

  // StopPlan::signal if a process has outlasted its time after that signal, and has got SIGKILL; otherwise 0.
  int outlasted() const { return outlasted_; }

  // The next five functions report what the last tend() has found.
  bool has_steps_of(pid_t shell) const;  // whether anything lives but `shell` and the commands of its trap
  bool any_alive() const {
    return !members_.empty() || may_have_heir_ || has_seen_shell_ || is_shell_alive();
  }
  // Whether SIGKILL was due for all processes but reached none: either those that are left run as another
  // user, or none could be found.
  bool is_stuck() const { return stuck_; }
  // A process to which we were not permitted to send SIGKILL, or 0 if there is none.
  pid_t refused() const { return refused_; }
  // A process of the stop that /proc hides altogether, or 0. Its children may have been missed.
  pid_t opaque() const { return opaque_; }
  // The processes that the first search has left alone; see StopPlan::spares.
  const std::vector<ProcessFacts>& spared() const { return spared_; }

 private:
  struct Member {
    ProcessFacts facts;
    bool of_trap = false;       // the shell started this process after the stop began
    bool of_inner_run = false;  // descends from a nested run's guard; gets the first signal from that run
    bool is_inner_run = false;  // this process is a nested `klock run`
    bool signalled = false;
  };

  bool is_shell_alive() const { return plan_.shell != nullptr && !plan_.shell->has_ended(); }
  bool is_member(pid_t pid) const;
  void add(Member member);
  void search(bool thorough);
  void add_descendants();
  void send_first_signal(Member& member) const;
  Instant kill_time(Instant limit) const;
  Instant shell_kill_time(Instant limit) const;
  void search_if_due(Instant limit);
  void send_kills(Instant limit);

  StopPlan plan_;
  const Instant begun_ = BootClock::now();
  bool has_signalled_ = false;
  Duration time_to_kill_{};  // a large job gets its SIGKILL this much before the limit
  Instant searched_at_{};    // when the last thorough search began
  Instant next_tend_ = k_never;
  Instant search_at_ = k_never;  // when a thorough search is due although members are alive
  // Whether the shell was still alive after the last search. If so, it may have started processes that we
  // have not found yet.
  bool has_seen_shell_ = false;
  // The processes to stop, parents first. They are remembered because an orphan is hard to find again.
  std::vector<Member> members_;
  std::vector<ProcessFacts> spared_;
  OrphanSearch orphans_;  // of all members so far
  Backoff pauses_{std::chrono::milliseconds(1), std::chrono::milliseconds(50)};
  bool has_spared_shell_ = false;
  bool may_have_heir_ = false;  // an orphan has ended during the last thorough search, perhaps after a fork
  int empty_searches_ = 0;      // incomplete searches in a row that have found no orphan
  bool has_killed_ = false;
  int outlasted_ = 0;
  int fruitless_rounds_ = 0;  // calls of send_kills() in a row that were due, and have reached no process
  bool stuck_ = false;
  pid_t refused_ = 0;
  pid_t opaque_ = 0;
};

}  // namespace klock
