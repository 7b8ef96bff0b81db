// SPDX-License-Identifier: MIT
// `klock each`: a shared run of NAME, whose work is to dispatch the items (app/each).
#include "app/dry_run/batch_forecast.hpp"
#include "app/each/drain.hpp"
#include "app/each/processes/event_loop.hpp"
#include "app/each/processes/invocation_guard.hpp"
#include "app/each/progress_line.hpp"
#include "app/each/whole_list/whole_list.hpp"
#include "app/gate/admission.hpp"
#include "app/gate/checks.hpp"
#include "app/locking/ignore_pause.hpp"
#include "app/reports/reporter.hpp"
#include "commands/commands.hpp"
#include "config/values/duration.hpp"
#include "flock/file_name.hpp"
#include "util/exit_status.hpp"
#include "util/files/descriptors.hpp"
#include "util/threads/parallel.hpp"

#include <sys/wait.h>

namespace klock {
namespace {

// A batch that was killed together with its guards has left a file for each lock, and would keep all others
// short of room. Listing the locks removes such files.
void free_room_for_locks(const Context& context) {
  const auto space = context.store->diagnostics().free_space();
  if (space && space->bytes < HoldLimit::k_reserved_bytes * 3 / 2)
    static_cast<void>(context.store->list({}, context.deadline(), {}));
}

// An invocation that has joined its caller's hold is seen as that hold.
BatchReport report_of_invocation(const Run& run) {
  const Claim& claim = run.plan.claims.front();
  const Lease& lease = run.locks->lease();
  return {.id = lease.joined ? lease.joined_id : claim.token.id(),
          .user = claim.who.user,
          .host = claim.who.host,
          .key = {},
          .start_ms = boot_ms(lease.acquired_at)};
}

// Calls `task`, which uses the store, and renews the invocation's lease meanwhile. The invocation's hold
// shares the store's connection, so a renewal that becomes due gets a hold and a connection of its own.
void renew_beside(Run& run, const std::function<void()>& task) {
  Lease& lease = run.locks->first().lease;
  if (lease.deadline == k_never) return task();
  Claim claim = run.plan.claims.front();
  claim.connection = ConnectionUse::own;
  const Context context = reopen_context(run.context());
  HeldLocks beside(*context.store, {claim}, lease);
  static_cast<void>(beside.keep_leases());
  task();
  beside.stop_renewing();
  lease.deadline = beside.deadline();
}

// Whoever waits for the name should find the last reports, so they are stored before the release if possible.
// But the release itself may show that the invocation has failed.
void end_invocation(Run& run, Work& work, const Batch& batch, Reporter& reporter,
                    std::optional<BatchReport> last) {
  if (last) last->only_left = !work.has_result;
  const auto review = [&](auto& failures, auto now_ms) {
    return review_failures(batch, run.context(), failures, now_ms);
  };
  const Duration time = time_to_record_work(run, work);
  const bool has_succeeded = result_of(work.end) == RunResult::succeeded;
  const bool has_time = !run.locks->first().lost && run.locks->deadline() - BootClock::now() > time * 3 / 2;
  const bool is_early = has_succeeded || has_time;
  if (is_early) renew_beside(run, [&] { reporter.finish(last, {review, has_succeeded}, time); });
  release_locks(run, work);
  report_work(run, work);
  if (!is_early || (has_succeeded && run.outcome.report.exit_status != 0))
    reporter.finish(last, {review, false}, time);
}

void settle_left_items(Run& run, const InvocationState& state) {
  if (!state.has_result()) forget_attempt_of_root(run);
  if (run.outcome.report.exit_status == k_exit_busy)
    run.outcome.settle(Outcome::busy, run.settings.conflict_exit_code.value);
}

// Ends an invocation whose findings the gate refuses. It leaves no report, and no result but the refusal.
void refuse_items(Run& run, Gate& gate, Work& work, Reporter& reporter, const ItemFindings& findings) {
  gate.start().items = findings;
  const Error refusal = gate.pass(Stage::items).error();
  work.end.wait_status = W_EXITCODE(exit_status(refusal.kind), 0);
  end_invocation(run, work, *gate.start().batch, reporter, std::nullopt);
  forget_attempt_of_root(run);
  run.outcome.failed(refusal, gate.refuse(refusal));
}

// Precondition: the invocation holds NAME.
Status work_under_name(Run& run, Gate& gate, WorkerGuards& guards) {
  const Batch& batch = *gate.start().batch;
  begin_invocation(run);
  guards.fork_first();
  InvocationState state;
  const auto present_report = [&, invocation = report_of_invocation(run)] {
    return state.complete(invocation, batch);
  };
  Reporter reporter(run.context(), batch.names.batch(), present_report);
  auto dispatched =
      dispatch_items(run, batch, guards, state, move_check_of(gate.start()).host_marks_to_check());
  if (!dispatched) run.locks->give_up(dispatched.error().what);
  KLOCK_TRY(end, std::move(dispatched));
  Work work{std::move(end.outcome)};
  work.output = state.stored_text(run.request.name);

  // An invocation that leaves items to others has no result.
  work.has_result = work.end.wait_status != W_EXITCODE(k_exit_busy, 0) && state.has_result();
  if (!work.has_result) static_cast<void>(run.locks->set_command_started(false));
  if (state.findings()) {
    refuse_items(run, gate, work, reporter, *state.findings());
    return {};
  }
  end_invocation(run, work, batch, reporter, present_report());
  settle_left_items(run, state);
  if (end.lacks_marks) run.outcome.settle(Outcome::error, exit_status(ErrorKind::unmarked));
  if (end.lacks_marks) run.outcome.die_of = 0;
  if (const std::string summary = state.summary(); !summary.empty() && speaks_to_terminal(run.context().say))
    run.context().say.tell(about(run.request.name, summary, {}, {}));
  return {};
}

Status invocation_steps(Run& run, Gate& gate) {
  const KeptConnection connection(*run.context().store);
  Batch& batch = *gate.start().batch;
  if (batch.request.output_dir && !records_output(run.settings))
    batch.stored_directory = real_path(*batch.request.output_dir);
  prepare_admitted_run(run, gate);
  free_room_for_locks(run.context());
  KLOCK_TRY(guards, WorkerGuards::plan(run, batch));
  plan_invocation_guard(run, batch, *guards);
  if (!acquire_through_gate(run, gate, {.descriptor = gate.start().against_other_hosts.get()})) return {};
  return work_under_name(run, gate, *guards);
}

ExitResult exit_with(int status) {
  return {status};
}

Result<ExitResult> perform_invocation(const EachRequest& request, Gate& gate) {
  Start& start = gate.start();
  const Context& context = start.context;
  if (request.drain) {
    KLOCK_TRY(names, item_names_of(request, context));
    return drain_invocations(*request.drain, context, names.batch()).transform(exit_with);
  }
  // No signal is blocked yet, so that Ctrl-C ends the wait for a slow list.
  KLOCK_CHECK(gate.pass(Stage::line));
  if (request.dry_run) return show_item_states(gate).transform(exit_with);
  if (start.kind == k_clear) return clear_items(*start.batch, context).transform(exit_with);
  if (start.kind == k_preview) return show_preview(gate).transform(exit_with);
  if (!point_stdin_to_nothing()) return system_failure("cannot open /dev/null", errno);
  KLOCK_TRY(signals, SignalReader::open());
  const RunOutcome outcome = perform_run(request, context, signals, start.plan,
                                         [&](Run& run) { return invocation_steps(run, gate); });
  return ExitResult{outcome.report.exit_status, outcome.die_of};
}

}  // namespace

int each(const EachRequest& request) {
  use_several_malloc_arenas();
  // What a file says about waiting is meant for invocations. A drain ignores that, as `klock wait` does.
  auto context = open_context(request.flags, request.drain ? "wait" : "each");
  if (!context) return report_failure(request.flags, request.name, context.error());
  Settings& settings = context->settings;
  if (request.once_key.value_or("done") == "done" && !settings.once_ttl.given())
    settings.once_ttl.value = k_longest_mark_life;
  // Only the store knows which items are done.
  if (wants_fallback(settings)) settings.if_unavailable.value = IfUnavailable::fail;
  apply_ignore_pause(request, *context);
  note_ignored_pauses(*context);
  Gate gate(request, *context);
  const auto end = perform_invocation(request, gate);
  if (!end) return gate.refuse(end.error());
  if (end->die_of != 0) die_of(end->die_of);
  return end->status;
}

}  // namespace klock
