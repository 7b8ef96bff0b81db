// SPDX-License-Identifier: MIT
// Stops processes that are not our children, as a keeper has to: first a signal, then SIGKILL.
#pragma once

#include "proc/process_facts.hpp"
#include "proc/process_handle.hpp"
#include "util/backoff.hpp"

#include <signal.h>

#include <functional>
#include <set>
#include <string>
#include <vector>

namespace klock {

struct StopPlan {
  // Returns processes to stop; their descendants are stopped too. It is asked again and again, and may put
  // off a costly search until it is asked to be `thorough`.
  std::function<std::vector<ProcessFacts>(bool thorough)> find;
  // Whether a process that has lost its parent during the stop was started by one of those. Optional.
  std::function<bool(const ProcessFacts&)> owns_orphan = {};
  bool spares_daemons = false;  // descendants in another session are left alone
  int signal = SIGTERM;
  Duration grace{};  // from `signal` to SIGKILL

  // The shell that has started them, if it is to get a signal and a time of its own. What it starts after
  // the signal belongs to its trap, and has that time too.
  const ProcessHandle* shell = nullptr;
  int shell_signal = SIGTERM;
  Duration shell_grace{};
};

// Interactive shells ignore TERM, so they get HUP instead.
int signal_for(const ProcessFacts& process, int signal);

// One stop. No call blocks, except for reading /proc; without /proc only the shell is reached. For one
// thread.
class ProcessStop {
 public:
  // Sends the first signals, each with a SIGCONT.
  explicit ProcessStop(StopPlan plan);

  // Looks for new processes, and sends SIGKILL where it is due. That is at `limit` at the latest. Returns
  // when to call it again.
  Instant tend(Instant limit);

  // From now on the shell and its trap are left alone.
  void spare_shell();

  // These are as of the last tend().
  bool any_alive() const { return !members_.empty() || has_seen_shell_ || is_shell_alive(); }
  // Whether SIGKILL was due for all, and got to none: what is left runs as another user.
  bool is_stuck() const { return stuck_; }
  // A process that refused SIGKILL; 0: none.
  pid_t refused() const { return refused_; }
  // Whether the next tend() kills the shell.
  bool is_shell_overdue(Instant limit) const;

 private:
  struct Member {
    ProcessFacts facts;
    bool of_trap = false;       // the shell has started it after the signal
    bool of_inner_run = false;  // a klock among the members passes the first signal on to it
    bool is_inner_run = false;  // it is that klock
    bool signalled = false;
  };

  bool is_shell_alive() const { return plan_.shell != nullptr && !plan_.shell->has_ended(); }
  bool is_member(pid_t pid) const;
  void add(Member member);
  void look(bool thorough);
  void add_descendants();
  void add_orphans();
  void send_first_signal(Member& member) const;
  Instant kill_time(Instant limit) const;
  Instant shell_kill_time(Instant limit) const;
  void send_kills(Instant limit);

  StopPlan plan_;
  const Instant begun_ = BootClock::now();
  bool has_signalled_ = false;
  // The shell was alive after the last search, so what it has started since is still to be found.
  bool has_seen_shell_ = false;
  std::vector<Member> members_;  // parents come first; remembered, as an orphan is hard to find again
  std::set<std::vector<std::string>> command_lines_;  // of all members so far
  std::set<pid_t> sessions_;                          // likewise
  Backoff looks_{std::chrono::milliseconds(1), std::chrono::milliseconds(50)};
  bool stuck_ = false;
  pid_t refused_ = 0;
};

}  // namespace klock
