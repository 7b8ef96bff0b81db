// SPDX-License-Identifier: MIT
// The event loop of the klock process while the command runs under the locks.
#pragma once

#include "app/context.hpp"
#include "app/holds/command_outcome.hpp"
#include "app/locking/lock_set.hpp"
#include "app/run/pending_messages.hpp"
#include "supervise/guarded_command.hpp"
#include "supervise/signals.hpp"
#include "supervise/suspension.hpp"
#include "util/backoff.hpp"

#include <optional>
#include <string>
#include <vector>

namespace klock {

// After this time we wake a guard in case it is frozen, because a frozen guard cannot report the command's
// end.
inline constexpr Duration k_resume_guard = std::chrono::seconds(5);

// From the command's start to its end, the supervisor forwards signals and keeps the leases alive. It has the
// command stopped when a lease is lost, a stop request arrives, or the command's time is up. The renewal
// threads, one for each lock, start working only when the first renewal is due or a lock has been held for a
// second, so that a short command pays little for them. When run() returns, they have been joined and the
// locks' leases are up to date.
class Supervisor {
 public:
  Supervisor(GuardedCommand& command, LockSet& locks, SignalReader& signals, const Context& context);
  ~Supervisor() { locks_.stop_renewing(); }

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
  LockSet& locks_;
  const std::string& name_;
  const std::vector<int> hold_fds_;
  const Context& context_;
  const Settings& settings_ = context_.settings;
  PendingMessages messages_;
  std::optional<Suspension> suspension_;  // notices Ctrl-Z; set only if a lock has a lease

  Fd child_signals_;  // readable on SIGCHLD, which may mean a frozen guard
  Instant next_resume_;
  Instant renewing_from_;  // when to start the renewal threads; k_never once they run
  Backoff unstoppable_pauses_{std::chrono::milliseconds(100), std::chrono::seconds(30)};
  Instant next_unstoppable_check_ = k_never;
  bool warned_ = false;
  bool may_tell_overlap_ = true;
  CommandOutcome end_;
};

}  // namespace klock
