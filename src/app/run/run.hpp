// SPDX-License-Identifier: MIT
// The steps of a run, which `klock run` (commands/run.cpp) and `klock flock` (app/flock/flock_command.cpp)
// put together. They are for the main thread, and each takes the Run as the step before has left it.
#pragma once

#include "app/acquire/fallback.hpp"
#include "app/acquire/lock_set.hpp"
#include "app/nesting/self_deadlock.hpp"
#include "app/run/plan.hpp"
#include "app/run/run_outcome.hpp"
#include "app/unstoppable.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>

namespace klock {

// What the steps of one run share.
struct Run {
  const RunRequest& request;
  const Settings& settings;
  SignalReader& signals;
  FallbackPolicy fallback;
  RunOutcome outcome{request.name};
  const Instant begun = BootClock::now();
  Plan plan = {};
  std::optional<LockSet> locks = {};
  std::string asked_name = request.name;  // of the lock that was asked for last, while there is no `locks`
  Fd shown_variables = {};                // for a klock within the command that has lost its environment
  std::optional<GuardsRenewal> guards_renewal = {};  // only in the guard
  std::unique_ptr<Job> job = {};

  // That of the configured store, or of the fallback once there is one.
  const Context& context() const { return fallback.context(); }
  // The lock that a failure is about.
  const std::string& failed_name() const;

  // Messages about the lock `name`. explain() prints only with -v.
  void tell(const std::string& name, const std::string& what, const std::string& hint) const;
  void explain(const std::string& name, const std::string& what) const;
  RunOutcome::Teller teller(const std::string& name) const;
  // Prints the warning, if there is one, and then returns true.
  bool warn(const std::optional<Warning>& warning) const;
};

// Makes a Run, calls `steps`, and reports their error. The guard has ended on return. `only_shows`: see
// FallbackPolicy.
RunOutcome perform_run(const RunRequest& request, const Context& context, SignalReader& signals,
                       const std::function<Status(Run&)>& steps, bool only_shows = false);

// Makes all checks that need no answer from the store. False: the program does not exist. Errors: usage,
// config, system.
Result<bool> plan_run(Run& run);

// In the guard, once klock and the command are dead; plan_run() arranges for that call. `started`: the
// command was started. Blocks for ten seconds at most.
void release_in_guard(Run& run, bool started);

// What `klock flock` does differently while it waits.
struct AcquireOptions {
  SelfDeadlockCheck::Purpose purpose = SelfDeadlockCheck::Purpose::run;
  int descriptor = -1;  // of a kernel lock outside the store, which the guard is to keep open
  std::function<void(WaitPolicy&)> adjust_policy = {};
  std::function<void(const Busy&)> on_busy = {};  // in place of the usual message
};

// Blocks until all locks are held, and forks the guard. False: the locks are busy, the work of --once is
// done, or a signal has ended the wait. Errors: the store's.
Result<bool> acquire_locks(Run& run, const AcquireOptions& options = {});

// What happened under the locks.
struct Work {
  JobOutcome end;
  std::optional<Answer> answer = {};  // of the check of --unless; with an answer the command did not run
};

// Runs the check of --unless and the command, and blocks until all of it has ended. `can_lose_lock`: warn of
// a command that klock may not stop. After an error (system) the command is dead and the locks are released.
Result<Work> supervise_work(Run& run, bool can_lose_lock = true);

// Blocks until each release is confirmed, or its lease has ended. Adds a stop request that it finds to
// `work`.
void release_locks(Run& run, Work& work);

// Decides the outcome and the exit status, and prints what the user has to know.
void report_work(Run& run, const Work& work);

}  // namespace klock
