// SPDX-License-Identifier: MIT
#include "app/flock/flock_command.hpp"

#include "app/gate/admission.hpp"
#include "app/holds/blocking_endings.hpp"
#include "app/keeper/keeper_process.hpp"
#include "util/files/descriptors.hpp"

#include <unistd.h>

namespace klock {
namespace {

// Runs in the guard once the klock process and the command are dead. If klock opened the file itself, stops
// the processes that still have the file's lock. If the file stays locked all the same, the command was
// started and the store has leases, hands the hold to a keeper. Releases the hold unless a keeper has taken
// it.
void end_in_guard(Run& run, FlockInvocation& invocation, bool started, Instant deadline) {
  if (started) invocation.stop_left_behind(BootClock::now());
  run.in_guard.renewed.reset();
  if (started && run.fallback.is_locked() &&
      invocation.hand_over_in_guard(run.context(), run.plan.claims.front(), deadline))
    return;
  invocation.close_file();
  release_in_guard(run, started);
}

// Hands the hold to a keeper if other processes may still have the locked file. Returns true if a keeper has
// taken the hold over, so that the caller must not release it.
bool hand_over(Run& run, FlockInvocation& invocation, Work& work) {
  if (!run.fallback.is_locked()) return false;
  HeldLock& lock = run.locks->first();
  lock.succeeded = result_of(work.end) == RunResult::succeeded;
  return invocation.hand_over(run.context(), lock, run.plan.claims.front(), work.end, run.command);
}

// Forks a process that tries to release `lock` until its lease ends, or until it gets SIGTERM.
void release_in_background(HeldLock& lock, const CommandOutcome& end, const Settings& settings) {
  lock.thread->join();
  lock.hold->prepare_fork();
  if (fork() != 0) return;
  const Fd terminate = above_stdio(open_terminate());
  become_keeper(terminate.get());
  BlockingEndings endings({.signals = Interrupt{terminate.get()}}, Patience::of(settings));
  endings.add(lock.hold.get(), lock.claim, lock.lease, {plan_end(end, false, settings).end});
  endings.finish();
  _exit(0);
}

// flock(1) returns when its command ends. So if the store does not answer, the caller has to wait only for
// --store-timeout, and not for the rest of the lease.
void release_promptly(Run& run, FlockInvocation& invocation, Work& work) {
  HeldLock& lock = run.locks->first();
  const bool is_cut_short = lock.lease.deadline != k_never && lock.lease.deadline > run.context().deadline();
  release_locks(run, work, run.settings.store_timeout.value);
  if (!is_cut_short || lock.lost) return;
  if (!run.fallback.is_locked() || run.outcome.is_free() || lock.lease.joined || work.is_signalled) return;
  invocation.close_file();
  release_in_background(lock, work.end, run.settings);
}

Status flock_steps(Run& run, Gate& gate, FlockInvocation& invocation) {
  if (!admit_line(run, gate)) return {};
  run.plan.claims.front().passes_queue = invocation.passes_queue();
  run.plan.claims.front().ignores_pause = invocation.changes_mode();
  run.plan.command.kept_fds = {invocation.fd(), invocation.open_probe()};
  if (invocation.passes_file())
    run.plan.keeps_lock = [&](const ProcessFacts& one) { return invocation.may_keep_lock(one); };
  // Unlike `klock run`, flock(1) does not wait for the daemons of `setsid PROGRAM`.
  run.plan.command.tree = run.settings.tree.value;
  // flock(1) kills nothing. Survivors that have the file keep the lock through a keeper.
  run.plan.command.spare_survivors = !run.plan.command.bound_forwarded;
  run.plan.command.on_stopped = [&](Instant limit) { return invocation.stop_left_behind(limit); };
  run.plan.command.on_klock_gone = [&](bool started, Instant deadline) {
    end_in_guard(run, invocation, started, deadline);
  };

  const AcquireOptions options{.purpose = SelfDeadlockCheck::Purpose::flock,
                               .descriptor = invocation.fd(),
                               .adjust_policy = [&](WaitPolicy& policy) { invocation.fit(policy); },
                               .on_busy = [&](const Busy& busy) { invocation.on_busy(busy); }};
  if (!acquire_through_gate(run, gate, options)) return {};
  invocation.on_acquired();
  invocation.tell_time();
  run.locks->first().lease.gap.reset();  // the file's lock excludes all users

  KLOCK_TRY(work, supervise_work(run, run.context().store->capabilities().leases));
  if (!hand_over(run, invocation, work)) release_promptly(run, invocation, work);
  if (run.request.output)
    invocation.close_file();  // storing the output must not delay the file's next holder
  report_work(run, work);
  if (work.end.asked_to_end == 0) run.outcome.die_of = 0;  // flock(1) exits with 128 + the command's signal
  return {};
}

}  // namespace

RunOutcome run_flock_command(FlockInvocation& invocation, const Context& context, SignalReader& signals) {
  const RunRequest request = invocation.store_request();
  Gate gate(request, context, k_flock_run);
  return perform_run(
      request, context, signals, gate.start().plan,
      [&](Run& run) { return flock_steps(run, gate, invocation); }, invocation.is_host_only());
}

}  // namespace klock
