// SPDX-License-Identifier: MIT
// Runs a command under a guard process, so that the command never outlives its lease. This is the side of the
// klock process; guard.hpp is the other. The manual calls the command and its descendants the work.
#pragma once

#include "util/clock.hpp"
#include "util/fd.hpp"
#include "util/result.hpp"

#include <signal.h>
#include <sys/resource.h>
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

// Reports that a signal could not be sent to a process of the command, because that process runs as another
// user.
struct SignalDenied {
  // `forwarding`: klock was passing on a signal that it had received. `stop`: klock was stopping the command,
  // and now waits for the process to end.
  enum class Of : std::int32_t { forwarding, stop };

  pid_t pid;
  int signal;
  Of of;
};

struct CommandOptions {
  std::vector<std::string> argv;  // the command; if it is empty, the guard begins idle (see `serves_again`)
  std::string program;            // argv[0] resolved (find_program)
  // An optional command that the first start() runs, with /dev/null as its stdin; a second start() then runs
  // `argv`. Everything that this header says of the command also holds for the check.
  std::vector<std::string> check;
  std::string check_program;
  Duration kill_after{};         // the time from `stop_signal` to SIGKILL; 0: SIGKILL at once
  bool bound_forwarded = false;  // SIGKILL also comes `kill_after` after a forwarded TERM, INT, QUIT or HUP
  // Processes that outlast the command after such a signal are waited for during `kill_after`, and then get
  // SIGKILL. With this flag they are left running instead, as after a normal end.
  bool spare_survivors = false;
  int stop_signal = SIGTERM;
  Duration max_hold{};               // the time limit, counted from the first start(); 0: none
  bool stop_at_deadline = true;      // false: the command may outlive the lease (--on-lost warn)
  bool tree = false;                 // every descendant counts (--tree), not only the command's group
  sigset_t original_mask{};          // the command's signal mask: SignalReader::original_mask()
  bool ignore_chld = false;          // the command starts with SIGCHLD ignored, because klock did
  std::optional<rlimit> file_limit;  // the command's RLIMIT_NOFILE, if klock has raised its own
  std::optional<mode_t> file_mask;   // the command's umask, if other threads may call without_umask()
  bool report_start = true;          // false: no CommandStarted event, which spares klock a wake-up
  std::vector<int> kept_fds;         // descriptors that the guard keeps open for on_klock_gone
  // The guard calls this as soon as the klock process has died, and keeps the result while it stops the
  // command.
  std::function<Fd()> make_label;
  // If the klock process has died, the guard calls this just before it exits, when no command runs any more.
  // `started` is true if the command itself was started, and not only its check. `deadline` is the lease's.
  // If klock or the guard has received an ending signal, that signal is blocked and pending.
  std::function<void(bool started, Instant deadline)> on_klock_gone;
  // The guard calls this just before on_klock_gone, while it still has the descriptors of the locks.
  std::function<void(Instant deadline)> before_release;
  // The guard calls this when the command has exited with 0, and was neither stopped nor asked to end. If
  // before_release is set too, the guard then stays until this object is destroyed or the klock process dies.
  std::function<void()> on_success;
  // The guard calls this when a stop has ended the command but not all its descendants, while the klock
  // process lives, which may be frozen or blocked. The function stops further processes, and kills them by
  // `limit`. It returns whether that has needed SIGKILL.
  std::function<bool(Instant limit)> on_stopped;
  // The guard calls this once, before on_klock_gone, if the klock process is gone and the command cannot be
  // stopped. The callback may write to stderr, and start threads.
  std::function<void(const SignalDenied& refusal, Instant deadline)> on_outlived;
  // Likewise, but in place of a report of Leftover::missed. It needs on_outlived to be set too.
  std::function<void()> on_missed;

  // The guard stays after a command that has ended undisturbed and has left no process behind, and can serve
  // a further run; see GuardedCommand::prepare(). It keeps the memory and the callbacks of its first run.
  bool serves_again = false;
};

inline constexpr std::size_t k_most_holds = 64;

// Why the command was stopped; `none` if it was not. `lost`: klock has found that the hold is lost. `forced`:
// a stop request has come. `max_hold`: the time limit is over. `deadline`: the lease was about to end without
// a renewal. `klock_gone`, `guard_gone`: that process has died.
enum class StopCause : std::uint8_t { none, lost, forced, max_hold, deadline, klock_gone, guard_gone };

// Whether processes go on after the command.
enum class Leftover : std::int32_t {
  none,
  after_end,  // the command has ended by itself
  missed      // a stop or an ending signal has not reached them; they may be daemons
};

struct CommandStarted {
  pid_t pid;
};
struct CommandNotStarted {
  int error;
};  // `error` is an errno, usually that of the exec. This is the last event: no start() may follow.
struct CommandEnded {
  std::optional<int> wait_status;  // nullopt: the command was never started
  StopCause stopped;
  Leftover leftover = Leftover::none;
  int passed_on = 0;  // the last HUP, INT, QUIT or TERM that klock or the guard has passed on to the command
  // That signal or the stop signal, if processes have outlasted their time after it, and have got SIGKILL.
  int outlasted = 0;
};  // The command and all processes that had to end with it are dead. The last event of this start().
using CommandEvent = std::variant<CommandStarted, CommandNotStarted, CommandEnded>;

// prepare() forks the guard, a tiny process that forks the command, waits for it and enforces the deadline.
// If the klock process or the guard dies, the other one stops the command's processes, so that the command
// never outlives the lease (law 2 in ARCHITECTURE.md). The order is always stop, wait, release (law 3).
//
// If klock is in the foreground group of a terminal, the command stays in that group, and a stop goes to the
// guard's descendants in the group. Otherwise the command gets a process group of its own. This class handles
// job control (TSTP, TTIN, TTOU, and the terminal after `fg`); the caller only has to forward CONT. A process
// that runs as another user cannot be stopped: it is waited for, however long that takes.
class GuardedCommand {
 public:
  // Forks the guard. If the process has further threads, the callbacks must need no mutex of theirs. Signals
  // must be blocked already (signals.hpp). Makes this process a subreaper. Errors: system.
  //
  // If there is an `earlier` command, takes over its guard if possible, which saves the fork. The options
  // must then be the same as those of `earlier`, except `argv`, `program` and `tree`.
  static Result<std::unique_ptr<GuardedCommand>> prepare(CommandOptions options,
                                                         std::unique_ptr<GuardedCommand> earlier = {});

  // Closes the socket to the guard and waits until the guard has ended. If a command still runs, the guard
  // stops it and then calls on_klock_gone, as if this process had died. The guard also calls on_klock_gone
  // after a failed start(). Otherwise the guard just ends.
  ~GuardedCommand();
  GuardedCommand(const GuardedCommand&) = delete;
  GuardedCommand& operator=(const GuardedCommand&) = delete;

  // Tells the guard to run the command with `environment` (NAME=VALUE) added. With `stop_at_deadline` the
  // command will be dead by `deadline`, unless extend() moves that. The guard keeps copies of `hold_fds` (-1
  // is skipped) open until it reports the command's end. Unless `output_fd` is -1, it becomes the command's
  // stdout and stderr.
  //
  // If `deadline` is too near to run anything, the only event is CommandEnded{nullopt, StopCause::deadline};
  // if the guard has no room for the copies, it is CommandNotStarted{EMFILE}. Does not block, except that in
  // the foreground group of a terminal it waits up to a second for the command's process to exist. Errors:
  // system; nothing was started then.
  Status start(const std::vector<std::string>& environment, Instant deadline,
               const std::vector<int>& hold_fds, int output_fd = -1);

  // Limits CommandOptions::kill_after to `most`; call it before start(). This is needed because the lease of
  // a hold that we have joined may be shorter than we asked for.
  void bound_kill_after(Duration most);

  // Replaces the `deadline` that was given to start(). Thread-safe and wait-free.
  void extend(Instant deadline);
  // The time at which the guard will begin to stop the command unless extend() is called again. If the guard
  // does not stop commands at the deadline (--on-lost warn), this is the deadline itself.
  Instant safe_until() const;

  // Makes the guard keep these descriptors open in place of the `hold_fds` of start(). An empty list, or one
  // with the same files, changes nothing. Any thread may call it.
  void keep_open(const std::vector<int>& hold_fds) const;
  void keep_open_too(const std::vector<int>& hold_fds) const;  // likewise, but beside those that it has

  // Passes a signal that the klock process has received on to the command's group, unless the terminal has
  // sent it to that group too. A signal from before start() is kept, and passed on right after the start.
  void forward(const signalfd_siginfo& info);

  // For a SIGTSTP to the klock process. A shell's `fg` gives the terminal to a running job without a signal,
  // so Ctrl-Z misses a command that was started in the background. In that case this gives the command the
  // terminal and the signal, and returns true.
  bool suspend_by_terminal();

  // Asks the guard to stop the command, and returns at once. The guard sends the stop signal and CONT, and
  // KILL after `kill_after`. Only the first cause is kept.
  void stop(StopCause cause);

  // Returns a process of the running command that klock may not signal, even if a relay such as sudo might
  // pass signals on to it. Returns 0 if none is found just now. Reads /proc.
  pid_t find_unstoppable() const;

  // Sends SIGCONT to the guard. Somebody may have frozen the guard with SIGSTOP, and a frozen guard cannot
  // report the command's end.
  void resume_guard() const;

  // After the last event: whether the guard stays until this object is destroyed, so as to call on_klock_gone
  // if we die. It does so if on_stopped is set, and a command that was not stopped has left processes behind.
  bool is_guard_staying() const;

  // After the last event: whether the guard waits for a further run (CommandOptions::serves_again). Such a
  // guard does nothing if this process dies, so the object may be kept after the release.
  bool is_guard_idle() const;

  // Reaps the dead processes that the main thread has adopted, until it meets one that a GuardedCommand has
  // yet to reap. A process may have several commands, all of which belong to that thread.
  static void reap_orphans();
  pid_t guard() const;  // 0 once next_event() has found it dead

  int event_fd() const;  // readable when next_event() has something to do
  // Returns the next event, or nullopt if there is none yet. If it finds the guard dead, it blocks: this
  // process then stops the command's processes and waits for them, for little more than `kill_after`, and
  // returns CommandEnded with guard_gone. If one of them refuses the signals, that wait lasts until it has
  // ended.
  //
  // `on_refusal` is called when a forwarded signal was refused (not for CONT, WINCH or URG, nor twice in a
  // row for the same signal), and at most once for a stop. `on_suspend` is called before this process
  // suspends itself because job control has suspended the command.
  using OnSignalDenied = std::function<void(const SignalDenied&)>;
  using OnSuspend = std::function<void()>;
  Result<std::optional<CommandEvent>> next_event(
      const OnSignalDenied& on_refusal = [](const SignalDenied&) {}, const OnSuspend& on_suspend = [] {});

 private:
  struct Impl;
  explicit GuardedCommand(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace klock
