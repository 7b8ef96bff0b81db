// SPDX-License-Identifier: MIT
// The event loop of the klock process while the command runs under the locks.
#pragma once

#include "app/context.hpp"
#include "app/locking/lock_set.hpp"
#include "lease/renewer.hpp"
#include "supervise/guarded_command.hpp"
#include "supervise/signals.hpp"
#include "supervise/suspension.hpp"
#include "util/backoff.hpp"

#include <array>
#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace klock {

// How the time under the locks ended.
struct CommandOutcome {
  bool has_stop_request_or_loss() const { return stop_request || !lost.empty(); }
  // Records a stop request for the lock `name`, unless a stop request or a loss has been recorded already.
  void record_stop_request(const std::string& name, StopRequest request);
  // Marks `held` as lost. Records the loss under the same condition, and returns its description.
  std::string record_loss(HeldLock& held, const Lost& loss);

  std::optional<int> wait_status;           // the command's status; nullopt: it was not started
  std::optional<int> exec_error;            // errno, if the command could not be started
  StopCause stopped = StopCause::none;      // why klock stopped the command
  std::string lost;                         // why the lease was lost; "" if it was not
  bool expired = false;                     // the lease was lost because no renewal came in time
  bool has_joined = false;                  // the lost lease was that of an outer hold
  std::optional<StopRequest> stop_request;  // who ended the hold, or wanted to
  std::string lock;                         // the lock that `lost` or `stop_request` is about
  int asked_to_end = 0;                     // the first INT, TERM, HUP or QUIT; see treat_as_item()
  bool stop_refused = false;                // a process ran as another user, and had to be waited for
  int passed_on = 0;                        // the last ending signal that has reached the command
  int outlasted = 0;                        // see CommandEnded
  Leftover leftover = Leftover::none;
  std::string survivor;  // the warning about a process that a stop has missed, for the log
};

// The renewal threads start after this time at the latest. A shorter run needs no watch for stop requests.
inline constexpr Duration k_settled = std::chrono::seconds(1);

// From the command's start to its end, the supervisor forwards signals and keeps the leases alive. It has the
// command stopped when a lease is lost, a stop request arrives, or the command's time is up. The renewal
// threads, one for each lock, start working only when the first renewal is due or a lock has been held for a
// second, so that a short command pays little for them. When run() returns, they have been joined and the
// locks' leases are up to date.
class Supervisor {
 public:
  Supervisor(GuardedCommand& command, LockSet& locks, SignalReader& signals, const Context& context);

  // Before the command is started: reserves the threads that renew the leases. Errors: system.
  Status prepare();

  // For an item of `klock each`. k_stop_runs_signal then stops the command, instead of being passed on. If
  // `stop_signal` is passed on, it counts for CommandOutcome::asked_to_end.
  void treat_as_item(int stop_signal) { item_signal_ = stop_signal; }

  // Blocks until the command has ended and everything that had to die is dead. The command must have been
  // started with GuardedCommand::start(). Errors: system; its destructor then stops the command. `warned`
  // says that the user has been warned already that the command cannot be stopped; otherwise run() checks for
  // unstoppable processes from time to time.
  Result<CommandOutcome> run(bool warned);

 private:
  Instant next_due() const;
  bool has_unwatched_files() const { return !hold_fds_.empty() && renewing_from_ != k_never; }
  void check_files();
  void resume_guard();
  void start_renewing();
  void extend(std::size_t lock, Instant deadline);
  void check_for_unstoppable();
  void on_refusal(const SignalDenied& refusal);
  void tell_when_writable(const std::string& name, const std::string& what, const std::string& hint);
  void flush_messages(bool may_block = false);
  void tell_overlap();
  void on_suspension();
  void tell_suspension() const;
  void on_signals();
  void on_renewal_events();
  void on(HeldLock& lock, const Lost& lost);
  void on(HeldLock& lock, const StopAsked& asked);
  void on(HeldLock& lock, const Trouble& trouble);
  void on(HeldLock& lock, const Recovered&);
  void on(HeldLock& lock, const Reclaimed&);
  Result<bool> on_command_event();
  CommandOutcome finish();

  GuardedCommand& command_;
  SignalReader& signals_;
  std::vector<HeldLock>& locks_;
  const std::string& name_;
  const std::vector<int> hold_fds_;
  const Context& context_;
  const Settings& settings_ = context_.settings;
  std::deque<std::array<std::string, 3>> untold_;  // messages that wait for room in stderr
  std::optional<Suspension> suspension_;           // notices Ctrl-Z; set only if a lock has a lease

  std::vector<std::atomic<Instant::rep>> deadlines_;  // each lock's deadline; written by its renewal thread
  std::vector<std::unique_ptr<Renewer>> renewers_;    // one for each lock
  Fd child_signals_;                                  // readable on SIGCHLD, which may mean a frozen guard
  Instant next_resume_;
  Instant renewing_from_;  // when to start the renewal threads; k_never once they run
  Backoff unstoppable_pauses_{std::chrono::milliseconds(100), std::chrono::seconds(30)};
  Instant next_unstoppable_check_ = k_never;
  int item_signal_ = 0;  // 0: the command is no item
  bool warned_ = false;
  bool may_tell_overlap_ = true;
  CommandOutcome end_;
};

}  // namespace klock
