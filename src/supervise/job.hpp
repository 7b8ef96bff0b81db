// SPDX-License-Identifier: MIT
#pragma once

#include "util/clock.hpp"
#include "util/result.hpp"

#include <signal.h>
#include <sys/signalfd.h>
#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

namespace klock {

// A signal did not get to a process of the command, because that runs as another user.
struct SignalDenied {
  enum class Of : std::int32_t { forwarding, stop };  // stop: the process is waited for now

  pid_t pid;
  int signal;
  Of of;
};

struct JobOptions {
  std::vector<std::string> argv;  // the command; not empty
  std::string program;            // argv[0] resolved (find_program)
  // A command that start() runs first, with /dev/null for its stdin; another start() then runs `argv`. All
  // that is said of the command holds for both. Empty: none.
  std::vector<std::string> check;
  std::string check_program;
  Duration kill_after{};         // between `stop_signal` and SIGKILL of a stop; 0: SIGKILL at once
  bool bound_forwarded = false;  // kill_after also bounds a forwarded TERM, INT, QUIT or HUP
  int stop_signal = SIGTERM;
  Duration max_hold{};           // 0: none. Counted from the first start()
  bool stop_at_deadline = true;  // false: --on-lost warn
  bool tree = false;             // every descendant counts (--tree), not only the command's group
  sigset_t original_mask{};      // what the command gets back: SignalReader::original_mask()
  bool ignore_chld = false;      // SignalReader::chld_was_ignored()
  bool tell_start = true;        // CommandStarted is an event; without it main sleeps on
  int kept_fd = -1;              // an inherited descriptor that the guard keeps open for on_main_gone
  // Run by the guard once the command is dead, if main went first. `started`: the command was, not only its
  // check.
  std::function<void(bool started)> on_main_gone;
  // Run by the guard before that, once, if main is gone and the command cannot be stopped. It may write to
  // stderr, and start threads.
  std::function<void(const SignalDenied& refusal, Instant deadline)> on_outlived;
};

inline constexpr std::size_t k_most_holds = 64;
inline constexpr std::size_t k_most_hold_fds = 2 * k_most_holds;

// Why klock ended the command; `none` when it did not.
enum class StopCause : std::uint8_t { none, lost, forced, max_hold, deadline, main_gone, guard_gone };

struct CommandStarted {
  pid_t pid;
};
struct CommandNotStarted {
  int error;
};  // errno of the exec; the last event, and there will be no other start
struct CommandEnded {
  std::optional<int> wait_status;  // nullopt: it was not even started
  StopCause stopped;
};  // and all that had to die is dead; the last event of this start
using JobEvent = std::variant<CommandStarted, CommandNotStarted, CommandEnded>;

// The command under its guard: main's side.
//
// prepare() forks the guard, a tiny process that forks the command, waits for it and owns the deadline. If
// main or the guard dies, the other one stops the command's processes, so that the command never outlives the
// lease (law 2); stop, wait, release is the order in every case (law 3). Group rule: in the foreground group
// of a terminal the command stays in our group and a stop goes to the guard's descendants in that group;
// otherwise it gets a group of its own. Job control (a stop by TSTP, TTIN or TTOU, the terminal after `fg`)
// is done here and the caller only has to forward CONT. A process that runs as another user cannot be
// stopped: it is waited for, however long that takes.
class Job {
 public:
  // Forks the guard; call it while the process has one thread. Signals must be blocked already (signals.hpp).
  // Makes this process a subreaper. Errors: system.
  static Result<std::unique_ptr<Job>> prepare(JobOptions options);

  // Closes the socket to the guard and waits until it has ended. A command that still runs is stopped, and
  // once it is dead the guard runs on_main_gone, as if this process had died; so too after a failed start().
  // Otherwise the guard just ends.
  ~Job();
  Job(const Job&) = delete;
  Job& operator=(const Job&) = delete;

  // Tells the guard to run the command with `environment` (NAME=VALUE) added, dead by `deadline` unless
  // extended. The guard keeps copies of `hold_fds` (at most k_most_hold_fds; -1: none) open as long as
  // anything of the command may live. If `deadline` is too near to run anything, the only event is
  // CommandEnded{nullopt, deadline}; if the guard has no room for the copies, CommandNotStarted{EMFILE}. Does
  // not block, except that in the foreground group of a terminal it waits until the command's process is
  // there (a second at most). Errors: system; nothing was started then.
  Status start(const std::vector<std::string>& environment, Instant deadline,
               const std::vector<int>& hold_fds);

  // Before start(): a stop takes no longer than that. The lease of a hold that we have joined may be shorter
  // than we asked for.
  void bound_kill_after(Duration most);

  // Thread-safe, wait-free: the deadline after which nothing of the command may live.
  void extend(Instant deadline);
  // Without another extend(): when the guard begins to stop the command, or the deadline if it never does.
  Instant safe_until() const;

  // The guard keeps these in place of the `hold_fds` of start(). From any thread.
  void keep_open(const std::vector<int>& hold_fds) const;

  // A signal that main received: passed to the command's group, unless the terminal sent it to that group
  // itself. Before start(): kept, and passed on right after it.
  void forward(const signalfd_siginfo& info);

  // Ends the command: stop signal, CONT, kill_after, KILL. The first cause stands.
  void stop(StopCause cause);

  // A process of the running command that klock could not stop; 0: none just now. Reads /proc.
  pid_t find_unstoppable() const;

  // Someone may have stopped the guard (SIGSTOP), which hides the command's end: sends it a SIGCONT.
  void resume_guard() const;

  int event_fd() const;  // readable when next_event() has something to do
  // Does not block; nullopt: nothing yet. A dead guard is noticed here: the command's processes are then
  // stopped and waited for by this process (this blocks for at most kill_after and a bit), and CommandEnded
  // tells guard_gone. `on_refusal` is called for each signal that was refused, for a stop only once; with a
  // dead guard this call then blocks until that process has ended. `on_suspend` is called before this process
  // suspends itself because job control has suspended the command.
  using OnSignalDenied = std::function<void(const SignalDenied&)>;
  using OnSuspend = std::function<void()>;
  Result<std::optional<JobEvent>> next_event(
      const OnSignalDenied& on_refusal = [](const SignalDenied&) {}, const OnSuspend& on_suspend = [] {});

 private:
  struct Impl;
  explicit Job(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace klock
