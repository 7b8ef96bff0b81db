// SPDX-License-Identifier: MIT
// The event loop of the klock process while the command runs under the locks.
#pragma once

#include "app/context.hpp"
#include "app/locking/lock_set.hpp"
#include "app/run/pending_messages.hpp"
#include "app/stop/unstoppable.hpp"
#include "lease/renewer.hpp"
#include "supervise/guarded_command.hpp"
#include "supervise/signals.hpp"
#include "supervise/suspension.hpp"
#include "util/backoff.hpp"

#include <array>
#include <atomic>
#include <cstdint>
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
  // Takes over the stop request or the loss that `other` has recorded.
  void take_trouble(const CommandOutcome& other);
  // Takes over what the last event of a command says. Returns false for any other event.
  bool record_end(const CommandEvent& event);

  std::optional<int> wait_status;           // the command's status; nullopt: it was not started
  std::optional<int> exec_error;            // errno, if the command could not be started
  StopCause stopped = StopCause::none;      // why klock stopped the command
  std::string lost;                         // why the lease was lost; "" if it was not
  bool expired = false;                     // the lease was lost because no renewal came in time
  bool has_joined = false;                  // the lost lease was that of an outer hold
  std::optional<StopRequest> stop_request;  // who ended the hold, or wanted to
  std::string lock;                         // the lock that `lost` or `stop_request` is about
  int asked_to_end = 0;                     // the first INT, TERM, HUP or QUIT; see also asks_batch_to_end()
  bool stop_refused = false;                // a process ran as another user, and had to be waited for
  int passed_on = 0;                        // the last ending signal that has reached the command
  int outlasted = 0;                        // see CommandEnded
  Leftover leftover = Leftover::none;
  std::string survivor;  // the warning about a process that a stop has missed, for the log
};

// Warns that a lease is not renewed while klock is suspended, unless stderr is full. `until` is when the work
// is stopped, or else the lock is lost.
void tell_of_suspension(const Context& context, const std::string& name, Instant until);

// For --on-lost warn. `why` is the description of the loss.
Warning warn_of_ignored_loss(const std::string& why);
// `countdown` says what happens if the lease is not renewed.
Warning warn_of_trouble(const Trouble& trouble, const std::string& countdown);
inline constexpr char k_recovered_text[] = "the lease is renewed again";

// After this time we wake a guard in case it is frozen, because a frozen guard cannot report the command's
// end.
inline constexpr Duration k_resume_guard = std::chrono::seconds(5);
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
  PendingMessages messages_;
  std::optional<Suspension> suspension_;  // notices Ctrl-Z; set only if a lock has a lease

  std::vector<std::atomic<Instant::rep>> deadlines_;  // each lock's deadline; written by its renewal thread
  std::vector<std::unique_ptr<Renewer>> renewers_;    // one for each lock
  Fd child_signals_;                                  // readable on SIGCHLD, which may mean a frozen guard
  Instant next_resume_;
  Instant renewing_from_;  // when to start the renewal threads; k_never once they run
  Backoff unstoppable_pauses_{std::chrono::milliseconds(100), std::chrono::seconds(30)};
  Instant next_unstoppable_check_ = k_never;
  bool warned_ = false;
  bool may_tell_overlap_ = true;
  CommandOutcome end_;
};

}  // namespace klock
