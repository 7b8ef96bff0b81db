// SPDX-License-Identifier: MIT
// `klock each`: a shared run of NAME, whose work is to dispatch the items (app/each).
#include "app/each/drain.hpp"
#include "app/each/item_marks.hpp"
#include "app/each/processes/event_loop.hpp"
#include "app/each/processes/invocation_guard.hpp"
#include "app/each/progress_line.hpp"
#include "app/each/whole_list/preview.hpp"
#include "app/each/whole_list/whole_list.hpp"
#include "app/items/columns.hpp"
#include "app/jobs/job_owner.hpp"
#include "app/marks/emptied_output.hpp"
#include "app/marks/other_marks.hpp"
#include "app/reports/reporter.hpp"
#include "app/run/run.hpp"
#include "app/run/shell_command.hpp"
#include "commands/commands.hpp"
#include "config/values/duration.hpp"
#include "flock/file_name.hpp"
#include "util/exit_status.hpp"
#include "util/files/descriptors.hpp"
#include "util/threads/parallel.hpp"

#include <sys/wait.h>

namespace klock {
namespace {

void plan_invocation(Plan& plan) {
  plan.missing.reset();
  Claim& claim = plan.claims.front();
  claim.who.is_reader = claim.job->is_reader = false;
  claim.job->is_invocation = true;
  claim.connection = ConnectionUse::always_shared;
  plan.is_invocation = true;
}

Status prepare_output_dir(const Run& run, Batch& batch) {
  const std::optional<std::string>& directory = batch.request.output_dir;
  if (!directory) return {};
  KLOCK_CHECK(OutputFile::make_directory(*directory));
  if (!records_output(run.settings)) batch.stored_directory = real_path(*directory);
  return {};
}

// Returns false after it has reported a failure, which counts as one of --output would.
bool prepare_disks(Run& run, Batch& batch) {
  Status ready = run.settings.sync.value ? check_flush_allowed() : Status();
  if (ready) ready = prepare_output_dir(run, batch);
  if (ready) return true;
  run.outcome.failed(ready.error(), run.context().fail(batch.request.name, ready.error()));
  record_failed_start(run);
  return false;
}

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
  if (!state.has_result()) record_refusal(run);
  if (run.outcome.report.exit_status == k_exit_busy)
    run.outcome.settle(Outcome::busy, run.settings.conflict_exit_code.value);
}

// Precondition: the invocation holds NAME.
Status work_under_name(Run& run, Batch& batch, WorkerGuards& guards) {
  begin_invocation(run);
  guards.fork_first();
  InvocationState state;
  const auto present_report = [&, invocation = report_of_invocation(run)] {
    return state.complete(invocation, batch);
  };
  Reporter reporter(run.context(), batch.names.batch(), present_report);
  auto dispatched = dispatch_items(run, batch, guards, state);
  if (!dispatched) run.locks->give_up(dispatched.error().what);
  KLOCK_TRY(end, std::move(dispatched));
  Work work{std::move(end.outcome)};
  work.output = state.stored_text(run.request.name);

  // An invocation that leaves items to others has no result.
  work.has_result = work.end.wait_status != W_EXITCODE(k_exit_busy, 0) && state.has_result();
  if (!work.has_result) static_cast<void>(run.locks->set_command_started(false));
  end_invocation(run, work, batch, reporter, present_report());
  settle_left_items(run, state);
  if (end.lacks_marks) run.outcome.settle(Outcome::error, exit_status(ErrorKind::unmarked));
  if (end.lacks_marks) run.outcome.die_of = 0;
  if (const std::string summary = state.summary(); !summary.empty() && speaks_to_terminal(run.context().say))
    run.context().say.tell(about(run.request.name, summary, {}, {}));
  return {};
}

Status invocation_steps(Run& run, Batch& batch) {
  const KeptConnection connection(*run.context().store);
  KLOCK_TRY(can_start, plan_run(run, [&](Plan& plan) {
              plan_invocation(plan);
              plan.marks = {batch.names.batch(), batch.key};
            }));
  if (!can_start || !prepare_disks(run, batch)) return {};
  run.plan.move_check = std::make_unique<MoveCheck>(run.context(), planned_work(batch, run.context()));
  KLOCK_TRY(marks, run.context().store->marks());
  KLOCK_TRY(of_this_host, marks->exclude_other_hosts({batch.names.batch(), batch.key}));
  free_room_for_locks(run.context());
  KLOCK_TRY(guards, WorkerGuards::plan(run, batch));
  plan_invocation_guard(run, batch, *guards);
  KLOCK_TRY(acquired, acquire_locks(run, {.descriptor = of_this_host.get()}));
  if (!acquired) return {};
  return work_under_name(run, batch, *guards);
}

// Monitoring must not take a batch for healthy whose list is refused every night.
Result<ExitResult> record_refused_list(const EachRequest& request, const Context& context,
                                       const Error& error) {
  if (request.dry_run || request.clear || is_preview(request) || error.kind == ErrorKind::usage)
    return Unexpected(error);
  KLOCK_TRY(signals, SignalReader::open());
  const RunOutcome outcome = perform_run(request, context, signals, [&](Run& run) -> Status {
    run.outcome.failed(error, context.fail(request.name, error));
    KLOCK_TRY(plan, make_plan(request, context));
    plan_invocation(run.plan = std::move(plan));
    record_failed_start(run);
    return {};
  });
  return ExitResult{outcome.report.exit_status};
}

// The refusals that need no list.
Status check_work(const EachRequest& request, const Context& context, const LockName& batch) {
  KLOCK_CHECK(check_job_owner(context, request, batch.name, batch));
  if (request.clear) return {};
  if (!request.dry_run && !is_preview(request)) KLOCK_CHECK(check_standard_output(request));
  if (request.shell_command) KLOCK_CHECK(marking_shell_command(*request.shell_command));
  return check_earlier_number(context);
}

Result<ItemTexts> items_of_list(std::string_view list, const EachRequest& request) {
  KLOCK_TRY(items, split_list(list, request.null, request.changed ? sizeof(FileState) : 0));
  if (request.column_separator) KLOCK_CHECK(check_identities(items, *request.column_separator));
  return items;
}

ExitResult exit_with(int status) {
  return {status};
}

Result<ExitResult> perform_batch(Batch& batch, const Context& context) {
  const EachRequest& request = batch.request;
  if (request.dry_run) {
    KLOCK_CHECK(print_item_states(batch, context));
    return ExitResult{k_exit_ok};
  }
  if (request.clear) return clear_items(batch, context).transform(exit_with);
  if (is_preview(request)) return preview_items(batch, context).transform(exit_with);
  if (!point_stdin_to_nothing()) return system_failure("cannot open /dev/null", errno);
  KLOCK_TRY(signals, SignalReader::open());
  const RunOutcome outcome =
      perform_run(request, context, signals, [&](Run& run) { return invocation_steps(run, batch); });
  return ExitResult{outcome.report.exit_status, outcome.die_of};
}

Result<ExitResult> perform_invocation(const EachRequest& request, const Context& context) {
  KLOCK_TRY(line, ItemLine::parse(request, users_shell()));
  if (const Capabilities& store = context.store->capabilities(); store.no_shared)
    return failure(ErrorKind::usage,
                   std::string("each needs a shared lock, which does not go with ") + store.name + ": " +
                       store.no_shared,
                   "use postgres://, redis:// or redis-sentinel:// for that");
  KLOCK_TRY(names, ItemNames::make(context.settings.prefix.value, request.name, request.null));
  if (request.drain) return drain_invocations(*request.drain, context, names.batch()).transform(exit_with);
  KLOCK_CHECK(check_work(request, context, names.batch()));
  // No signal is blocked yet, so that Ctrl-C ends the wait for a slow list.
  const auto list = read_list(STDIN_FILENO, request.null, [&] {
    if (speaks_to_terminal(context.say))
      context.say.tell(about(request.name, "still reading the list", {}, "no item starts before its end"));
  });
  auto items = list ? items_of_list(list->view(), request) : Unexpected(list.error());
  if (!items) return record_refused_list(request, context, items.error());
  Batch batch{request, std::move(line), std::move(names), *std::move(items)};
  if (request.column_separator && !request.null)
    batch.broken_rows = {list->view(), *request.column_separator};
  return perform_batch(batch, context);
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
  const auto end = perform_invocation(request, *context);
  if (!end) return context->fail(request.name, end.error());
  context->settings_list.show();
  if (end->die_of != 0) die_of(end->die_of);
  return end->status;
}

}  // namespace klock
