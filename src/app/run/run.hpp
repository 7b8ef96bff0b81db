// SPDX-License-Identifier: MIT
// The steps of a run, which `klock run` (commands/run.cpp), `klock flock` (app/flock/flock_command.cpp) and
// `klock each` (app/each) put together. They are for the main thread, and each takes the Run as the step
// before has left it. Between them stand the checks of the gate (app/gate/admission.hpp).
#pragma once

#include "app/jobs/output_file.hpp"
#include "app/locking/fallback.hpp"
#include "app/locking/lock_set.hpp"
#include "app/marks/disk_flush.hpp"
#include "app/moves/witness.hpp"
#include "app/nesting/self_deadlock.hpp"
#include "app/run/plan.hpp"
#include "app/run/run_outcome.hpp"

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
  Plan& plan;  // the gate fills it in
  FallbackPolicy fallback;
  RunOutcome outcome{request.name};
  const Instant begun = BootClock::now();
  std::optional<LockSet> locks = {};
  std::uint64_t fence = 0;  // for the command; see fence_for_command()
  Fd shown_variables = {};  // lets a nested klock that has lost its environment find the hold
  OutputFile output = {};
  std::optional<DiskFlush> flush = {};  // of --once; set once the lock is held
  // Only for marks on a server. perform_run() and release_in_guard() end with WitnessWriter::keep().
  std::optional<WitnessWriter> witness = {};
  Duration time_for_witness = settings.store_timeout.value;
  bool has_joined_start = false;       // the run has joined a hold, and records its start and its end itself
  bool has_warned_of_program = false;  // see begin_work()
  std::unique_ptr<GuardedCommand> command = {};
  // Only the guard uses these.
  struct InGuard {
    std::optional<HeldLocks> renewed;         // until the release
    std::string reason = "klock was killed";  // for the log
    bool has_succeeded = false;               // the command of --once
    bool is_signalled = false;
  } in_guard = {};

  // The context of the configured store, or of the fallback once there is one.
  const Context& context() const { return fallback.context(); }
  // The lock to name in an error message: NAME once the locks are held, and before that the lock that was
  // asked for last.
  const std::string& failed_name() const;

  // Returns a callback that prints a message about the lock `name`.
  RunOutcome::Teller teller(const std::string& name) const;
  // Prints the warning if there is one, and returns whether there was one.
  bool warn(const std::optional<Warning>& warning) const;
};

// Makes a Run, calls `steps` with it, and reports the error if they fail. The guard has ended on return. With
// `is_display_only` another lock does the excluding, so the run goes on even if the store is busy or fails.
RunOutcome perform_run(const RunRequest& request, const Context& context, SignalReader& signals, Plan& plan,
                       const std::function<Status(Run&)>& steps, bool is_display_only = false);

// Completes Run::plan for this process, and warns if the job's record has no place.
void prepare_run(Run& run);

// The part of prepare_run() that tells the guard what to do if the klock process dies: it renews the leases
// for a command that cannot be stopped, sets a mark that the command has earned, and calls
// release_in_guard().
void plan_guard(Run& run);
// Blocks for as long as Patience::in_background() allows. `started` says whether the command was started.
void release_in_guard(Run& run, bool started);

// What `klock flock` does differently while it waits, and the checks of the gate.
struct AcquireOptions {
  SelfDeadlockCheck::Purpose purpose = SelfDeadlockCheck::Purpose::run;
  int descriptor = -1;  // a kernel lock outside the store, which the guard is to keep open
  std::function<void(WaitPolicy&)> adjust_policy = {};
  std::function<void(const Busy&)> on_busy = {};  // prints the message for a busy lock, if set
  // If these are set, their errors end the wait. A wait for the store covers the first too.
  std::function<Status(Interrupt)> before_first_attempt = {};
  std::function<Status(const Mark&)> before_skip = {};
};

// Forks the guard, and blocks until all locks are held. Returns false if a lock is busy, the work of --once
// is done already, or a signal has ended the wait. Errors: the store's, and those of the checks.
Result<bool> acquire_locks(Run& run, const AcquireOptions& options = {});

// What happened under the locks.
struct Work {
  CommandOutcome end;
  std::optional<Answer> answer = {};  // from the check of --unless; if set, the command did not run
  // An ending signal has come during the work, or a signal has ended the release.
  bool is_signalled = end.asked_to_end != 0 || end.passed_on != 0;
  bool has_result = true;  // false: the job has neither succeeded nor failed
  // The command has exited with 0, but its files have not reached the disk.
  std::optional<Error> failure = {};
  std::optional<std::string> missing_mark = {};  // why the mark that the work has earned is not confirmed
  std::optional<std::string> output = {};        // is stored for a failure, in place of the end of --output
};

// For report_work(): a run with --once gets status 0 only if its mark is stored.
void report_mark(Run& run, const Work& work);

// Runs the check of --unless, if there is one, and then the command, unless the check's answer forbids that.
// Blocks until they have ended. With `can_lose_lock`, warns if klock would not be permitted to stop the
// command. After an error (system) the command is dead and the locks are released.
Result<Work> supervise_work(Run& run, bool can_lose_lock = true);

// Prints what the user has to know of the holds, publishes the variables of the command, and returns them
// (NAME=VALUE). It is for a caller that takes the place of supervise_work().
std::vector<std::string> begin_work(Run& run);

// Ends the holds, with the flush and the mark of --once, and blocks until app/holds/hold_ending.hpp has
// finished with each. A release gets `longest` at most, and that of a lock without a lease five seconds. Adds
// what it finds to `work`.
void release_locks(Run& run, Work& work, Duration longest = Duration::max());

// The hint for a command whose status may be due only to the pipefail that klock has set for its mark, or
// else "".
std::string broken_pipe_hint(const std::optional<std::string>& shell_command, const CommandOutcome& end);

// Decides the outcome and the exit status, and prints what the user has to know.
void report_work(Run& run, const Work& work);

// How long a request that only records the end of `work` may take. After a loss or a signal the store may be
// away, so that time is short.
Duration time_to_record_work(Run& run, const Work& work);

// The steps call these functions to complete the job's record. Each is best effort; see JobWriter.
void record_joined_start(Run& run, const Lease& lease);  // `lease` is that of NAME
void record_no_work(const Run& run);                     // when acquire_locks() has not got all locks
void forget_attempt_of_root(const Run& run);             // after a release without any work
void record_in_guard(const Run& run, bool started);      // after the release by the guard
void record_work(Run& run, const Work& work);            // once the outcome is decided

}  // namespace klock
