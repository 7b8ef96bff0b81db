// SPDX-License-Identifier: MIT
// The step of a run that starts the command and waits for its end.
#include "app/nesting/hold_places.hpp"
#include "app/nesting/inherited_fence.hpp"
#include "app/nesting/joined_slots.hpp"
#include "app/run/run.hpp"
#include "app/run/supervisor.hpp"
#include "app/run/survivors.hpp"
#include "app/stop/unstoppable.hpp"
#include "holder/hold_label.hpp"
#include "proc/procfs.hpp"
#include "proc/survivors.hpp"

#include <algorithm>

namespace klock {
namespace {

void report_acquisition(Run& run) {
  for (const HeldLock& lock : run.locks->held())
    if (run.fallback.is_locked())
      run.context().explain(lock.name, lock.lease.joined
                                           ? "joins the hold of an ancestor"
                                           : "acquired, fence " + std::to_string(lock.lease.fence));
  for (const HeldLock& lock : run.locks->held()) tell_flaws(run.context(), lock.name, lock.lease);
  run.fallback.tell_fallback();
}

std::vector<std::string> publish_variables(Run& run) {
  std::vector<std::string> environment;
  for (const auto& [name, value] :
       variables_with_place(run.request, run.settings, run.plan.claims, run.fallback.fallback(), run.fence))
    environment.push_back(name + "=" + value);
  run.shown_variables = show_variables(environment);
  return environment;
}

// Starts the next program of the run: the check of --unless, or the command itself.
Result<std::unique_ptr<Supervisor>> start_program(Run& run) {
  LockSet& locks = *run.locks;
  auto supervisor = std::make_unique<Supervisor>(*run.command, locks, run.signals, run.context());
  KLOCK_CHECK(supervisor->prepare());
  const std::vector<std::string> environment = publish_variables(run);
  // A hold that we have joined may have a shorter lease than we asked for, and kill-after must fit into that
  // lease.
  if (std::ranges::any_of(locks.held(), [](const HeldLock& lock) { return lock.lease.joined; }))
    run.command->bound_kill_after((locks.deadline() - BootClock::now()) / 3);
  KLOCK_CHECK(run.command->start(environment, locks.deadline(), locks.descriptors(), run.plan.output_fd));
  locks.do_deferred_work();
  return supervisor;
}

Result<CommandOutcome> run_check(Run& run) {
  const bool warned = run.warn(warn_of_program(run.plan.command.check_program, run.request.unless));
  KLOCK_TRY(supervisor, start_program(run));
  return supervisor->run(warned);
}

void see_to_survivors(Run& run, CommandOutcome& end) {
  const Instant began = run.locks->first().lease.acquired_at;
  const Duration longest =
      (run.locks->deadline() - BootClock::now()) / 2;  // nobody renews the lease meanwhile
  const auto warning = await_survivors(run.plan, end, began, longest);
  if (run.warn(warning)) end.survivor = warning->what;
}

Result<CommandOutcome> run_command(Run& run, bool can_lose_lock) {
  const bool warned =
      !can_lose_lock || run.warn(warn_of_program(run.plan.command.program, run.request.shell_command));
  // Count the command as started before we start it: on the local store the guard cannot add the cooldown if
  // we are killed.
  const Status counted = run.locks->set_command_started(true);
  auto started = start_program(run);
  if (!started) static_cast<void>(run.locks->set_command_started(false));
  KLOCK_TRY(supervisor, std::move(started));
  run.fallback.log_fallback();
  if (!counted) tell_unwritten(run.context(), run.request.name, counted.error().what);
  auto probe = run.fallback.probe_for_recovery();
  KLOCK_TRY(end, supervisor->run(warned));
  probe.reset();
  if (!end.wait_status) {  // it was not started after all
    static_cast<void>(run.locks->set_command_started(false));
    run.fallback.log_failure(describe_end(end));
  }
  if (end.leftover != Leftover::none) see_to_survivors(run, end);
  return end;
}

Result<Work> run_check_and_command(Run& run, bool can_lose_lock) {
  if (run.request.unless) {
    KLOCK_TRY(check, run_check(run));
    const Answer answer = answer_of(check);
    if (answer != Answer::not_done) return Work{std::move(check), answer};
    run.context().explain(run.request.name, "the check of --unless says that the work is not done");
  }
  KLOCK_TRY(end, run_command(run, can_lose_lock));
  return Work{std::move(end)};
}

}  // namespace

std::vector<std::string> begin_work(Run& run) {
  run.signals.watch_all();
  report_acquisition(run);
  run.fence = fence_for_command(run.context(), run.plan.claims.front(), run.request.key, run.locks->lease());
  run.has_warned_of_program = run.warn(warn_of_program(run.plan.command.program, run.request.shell_command));
  return publish_variables(run);
}

Result<Work> supervise_work(Run& run, bool can_lose_lock) {
  run.signals.watch_all();
  report_acquisition(run);
  const std::optional<Fd> counted = count_joined_run(run.plan.claims.front(), run.locks->lease());
  if (!counted)
    run.context().tell(
        run.request.name,
        "warning: this run has joined its caller's hold beside others, so --slots does not limit them",
        "give the inner runs a name of their own");
  run.fence = fence_for_command(run.context(), run.plan.claims.front(), run.request.key, run.locks->lease());
  run.output.begin();
  auto work = run_check_and_command(run, can_lose_lock);
  run.output.end();
  if (!work) {
    // Stop, wait, release: the destructor returns when the guard has stopped all that it has started.
    run.command.reset();
    run.locks->give_up(work.error().what);
  }
  return work;
}

}  // namespace klock
