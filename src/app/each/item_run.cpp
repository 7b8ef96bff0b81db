// SPDX-License-Identifier: MIT
#include "app/each/item_run.hpp"

#include "app/each/item_marks.hpp"
#include "app/each/owed_marks.hpp"
#include "app/each/progress_line.hpp"
#include "app/run/run.hpp"
#include "app/run/start_hint.hpp"
#include "jobs/batch_report.hpp"
#include "util/text/number.hpp"
#include "util/text/shell_word.hpp"
#include "util/text/unicode.hpp"
#include "util/text/url_secrets.hpp"

namespace klock {
namespace {

constexpr std::size_t k_longest_item_shown = 500;

// Lacks the argv, which only the worker needs.
RunRequest request_for_item(const Batch& batch, std::string_view item) {
  RunRequest request;
  request.flags = batch.request.flags;
  request.name = batch.names.lock_of(item).name;
  request.once = batch.round;
  request.item = item;
  request.shell_command = batch.line.is_item_the_string() ? request.item : batch.request.shell_command;
  request.shown_command = batch.shown_command_of(item);
  return request;
}

// The dispatcher does all the waiting. Returns nullopt if the lock is held now.
Result<std::optional<ItemResult>> try_item_lock(const Batch& batch, Run& run, std::string_view item) {
  ItemResult result;
  AcquireOptions options;
  options.adjust_policy = [](WaitPolicy& policy) {
    policy.wait = false;
    policy.is_overdue = nullptr;
  };
  options.on_busy = [&](const Busy& busy) { result.end = busy.pause ? ItemEnd::paused : ItemEnd::busy; };
  options.on_marked = [&](const Marker& mark) {
    if (batch.is_done_by(item, mark.note, current_file_state))
      result.end = ItemEnd::skipped;
    else if (batch.request.changed)
      result.has_other_version = true;
    else
      result =
          report_failed_item(batch, run.context(), item, "another file of this name was done before",
                             "to do each new version, give --changed; to do this file, --clear its mark; "
                             "if only the name counts, give --once done");
  };
  KLOCK_TRY(acquired, acquire_locks(run, options));
  return acquired ? std::nullopt : std::optional(std::move(result));
}

// Words a failure as `klock run` would, but in one line. Returns nullopt if the command has succeeded.
std::optional<ItemResult> report_item_failure(const Batch& batch, Run& run, const CommandOutcome& end) {
  std::string cause = describe_end(end);
  if (const int signal = end.asked_to_end != 0 ? end.asked_to_end : end.passed_on; signal != 0)
    cause = "the command was interrupted by SIG" + signal_name(signal);
  else if (end.stopped != StopCause::none)
    cause = "the command was stopped";
  std::string why = cause;
  std::string hint = broken_pipe_hint(run, end);
  run.outcome.decide(end, run.settings, run.request.shown_command.front(),
                     [&](const std::string& what, const std::string& advice) {
                       why = what;
                       hint = advice;
                     });
  if (run.outcome.report.exit_status == 0 && end.stopped == StopCause::none) return std::nullopt;
  if (const auto killed = warn_of_kill(end.outlasted)) {
    why += "; " + killed->what;
    hint += (hint.empty() ? "" : "; ") + killed->hint;
  }
  ItemResult result = report_failed_item(batch, run.context(), *run.request.item, why,
                                         with_output_path(hint, batch, *run.request.item));
  // Only the words about a failed start, or about the command's own status, can name the program.
  if (end.exec_error || run.outcome.report.outcome == Outcome::completed) result.cause = cause;
  return result;
}

ItemResult report_missing_program(const Batch& batch, const Run& run, const Plan::Missing& missing) {
  const std::string& program = run.request.shown_command.front();
  ItemResult result = report_failed_item(batch, run.context(), *run.request.item,
                                         describe_failed_start(program, missing.error),
                                         missing_program_hint(program, Caller::each));
  result.cause = describe_failed_start("the command", missing.error);
  return result;
}

// For --changed: ends an item whose `file` is not the version that the call has found at its start.
ItemResult end_for_file(const Batch& batch, const Context& context, std::string_view item,
                        const FileState& file) {
  if (file.is_missing()) return {ItemEnd::missing};
  if (file.is_regular) return {ItemEnd::changed};
  if (file.error != 0)
    return report_failed_item(batch, context, item,
                              system_failure("cannot examine the file", file.error).error.what, {});
  return report_failed_item(batch, context, item, "it is not a regular file",
                            "with --changed, list only files");
}

// A network file system may stall for longer than the lease lasts, so see renew_during() for `end`.
FileState file_under_lock(Run& run, std::string_view item, CommandOutcome& end) {
  FileState current;
  renew_during(run, end, [&] { current = current_file_state(item); });
  return current;
}

// For Once::replaces: removes the mark of another version, which would otherwise count again if that version
// came back after this one has failed. Returns false if another call has done this version meanwhile.
Result<bool> remove_other_version(const Batch& batch, Run& run, std::string_view item, CommandOutcome& end) {
  const Claim& claim = run.plan.claims.front();
  if (!claim.once->replaces || end.has_stop_request_or_loss()) return true;
  const Context& context = run.context();
  const auto remove = [&]() -> Result<bool> {
    KLOCK_TRY(markers, context.store->markers());
    const std::vector<MarkerName> name{{claim.lock, batch.round}};
    KLOCK_TRY(found, markers->read_markers(name, context.deadline(), {}));
    if (found.front() && batch.is_done_by(item, found.front()->note, current_file_state)) return false;
    KLOCK_CHECK(markers->clear_markers(name, context.deadline()));
    return true;
  };
  Result<bool> removed;
  renew_during(run, end, [&] { removed = remove(); });
  return removed;
}

// For --output-dir. See file_under_lock() for `end`.
Status open_item_output(const Batch& batch, Run& run, std::string_view item, CommandOutcome& end) {
  const auto path = batch.output_path_of(item);
  if (!path || end.has_stop_request_or_loss()) return {};
  Result<OutputFile> file;
  renew_during(run, end, [&] { file = OutputFile::open(*path); });
  KLOCK_TRY(opened, std::move(file));
  run.output = std::move(opened);
  run.plan.output_fd = run.output.fd();
  return {};
}

void watch_disks_of_item(const Batch& batch, Run& run, std::string_view item) {
  watch_disks(run);
  if (!run.flush) return;
  run.flush->watch_file(std::string(item));
  if (const auto path = batch.request.output ? batch.request.output : batch.output_path_of(item))
    run.flush->watch_file(*path);
}

// Flushes the disks, and releases the lock. Returns nullopt if the work has earned no mark. A worker that has
// got a signal leaves a missing mark to the call.
std::optional<ItemResult> end_item(const Batch& batch, Run& run, std::string_view item, Work& work) {
  const std::size_t position = batch.position_of(item);
  const bool is_owed = work.earns_mark();
  if (is_owed) batch.owed->add(position, work.note);
  // An item that is a directory is watched only now, as its command may unmount it.
  if (is_owed && run.flush) run.flush->watch_directory(std::string(item));
  flush_work(run, work);
  if (is_owed && !work.earns_mark()) batch.owed->remove(position);
  release_locks(run, work);
  if (is_owed && (work.marked || !work.is_signalled)) batch.owed->remove(position);
  if (!work.earns_mark()) return std::nullopt;
  if (work.marked) return ItemResult{ItemEnd::done};
  ProgressLine::erase(run.context().say, batch.request);
  if (!work.is_signalled)
    run.context().fail(batch.request.name,
                       missing_item_mark(batch, run.context(), item, work.marked.error().what));
  // Every further item might have to be repeated too.
  return ItemResult{
      ItemEnd::failed, "its mark is not confirmed",
      Error{ErrorKind::unmarked, "the mark of an item is not confirmed, so no further item was started"}};
}

// The steps under the lock that may keep the command from starting. If one does, the lock is given up.
// Returns nullopt if none does.
Result<std::optional<ItemResult>> prepare_item(const Batch& batch, Run& run, std::string_view item,
                                               CommandOutcome& before) {
  const auto give_up = [&](const std::string& why) {
    run.command.reset();
    run.locks->give_up(why);
  };
  if (const FileState* const listed = batch.file_of(item))
    if (const FileState file = file_under_lock(run, item, before); file != *listed) {
      ItemResult result = end_for_file(batch, run.context(), item, file);
      give_up(result.end == ItemEnd::failed ? result.cause : "the file has changed or is missing");
      return result;
    }
  // A call in another directory may have done the item since ours has read the marks.
  if (RefusedItems refused = find_refused_items(batch, run.context(), {item}); refused.error) {
    give_up(refused.error->what);
    return ItemResult{.end = ItemEnd::refused, .error = std::move(refused.error)};
  }
  if (const Status opened = open_item_output(batch, run, item, before); !opened) {
    give_up(opened.error().what);
    return report_failed_item(batch, run.context(), item, opened.error().what, "the command was not started");
  }
  const Result<bool> is_pending = remove_other_version(batch, run, item, before);
  if (is_pending && *is_pending) return std::nullopt;
  give_up(is_pending ? "the work was done meanwhile" : is_pending.error().what);
  KLOCK_CHECK(is_pending);
  return ItemResult{ItemEnd::skipped};
}

// Runs the command under the item's lock, and releases the lock. `file` is the item's, before the command.
Result<ItemResult> work_on_item(const Batch& batch, Run& run, std::string_view item, const FileState& file) {
  CommandOutcome before;
  KLOCK_TRY(unstarted, prepare_item(batch, run, item, before));
  if (unstarted) return *std::move(unstarted);
  watch_disks_of_item(batch, run, item);
  // If the command cannot be stopped, the call has warned of that for all items.
  KLOCK_TRY(work, before.has_stop_request_or_loss() ? Work{before} : supervise_work(run, false));
  // A command that ends gracefully after a signal may have done only a part of its item.
  const int asked = work.end.asked_to_end;
  if ((work.end.passed_on != 0 || (asked != 0 && !asks_to_end(asked))) && work.end.stopped == StopCause::none)
    work.end.stopped = StopCause::forced;
  const bool has_loaded_file = file.is_regular && result_of(work.end) == RunResult::succeeded;
  const FileState after = has_loaded_file ? file_under_lock(run, item, work.end) : file;
  work.note = note_of_file(file, after);
  // A command may move or delete the file that it has loaded.
  work.may_mark = !batch.request.changed || after == file || after.is_missing();
  if (auto ended = end_item(batch, run, item, work)) return *std::move(ended);
  if (auto failed = report_item_failure(batch, run, work.end)) return *std::move(failed);
  if (work.failure)
    return report_failed_item(batch, run.context(), item, work.failure->what, work.failure->hint.text);
  if (after == file || !batch.request.changed)
    return report_failed_item(batch, run.context(), item, describe_end(work.end), {});
  return after.is_regular ? ItemResult{ItemEnd::rewritten} : end_for_file(batch, run.context(), item, after);
}

// Lets the guard serve later items too. In the guard's memory, `run` and `request` stay those of its first
// item until on_later_run changes them.
void plan_later_items(const Batch& batch, Run& run, RunRequest& request, std::string_view item) {
  CommandOptions& command = run.plan.command;
  command.note = run.plan.claims.front().token.value + ' ' + std::to_string(batch.position_of(item));
  command.on_later_run = [&](const std::string& note) {
    const std::size_t space = note.find(' ');
    request = request_for_item(batch, batch.items.at(*to_number<std::size_t>(note.substr(space + 1))));
    replan_claim(run.plan, request, run.settings, {note.substr(0, space)});
  };
}

Status note_start(const Batch& batch, const Run& run) {
  Claim claim = run.plan.claims.front();
  claim.once->key = batch.key_of_start();
  KLOCK_TRY(markers, run.context().store->markers());
  return markers->add_marker(claim, {}, run.context().deadline(), {});
}

Result<ItemResult> item_steps(const Batch& batch, Run& run, RunRequest& request, std::string_view item,
                              WorkerState& worker, bool replaces) {
  std::optional<Plan::Missing> missing;
  KLOCK_CHECK(plan_run(run, [&](Plan& plan) { missing.swap(plan.missing); }));
  if (missing) return report_missing_program(batch, run, *missing);
  run.plan.claims.front().once->replaces = replaces;
  run.plan.output_fd = batch.output_fd;
  run.plan.command.kept_fds = {worker.kept_fd};
  plan_later_items(batch, run, request, item);
  // An item on a dead mount must still get to its command, which --max-hold can stop.
  const FileState file = batch.request.changed ? *batch.file_of(item) : file_state_in_time(item);
  // Under the lock, this would need a second connection.
  if (batch.request.changed && !replaces) KLOCK_CHECK(note_start(batch, run));
  run.earlier_command = std::move(worker.idle_command);
  KLOCK_TRY(refusal, try_item_lock(batch, run, item));
  if (refusal) return *std::move(refusal);
  worker.on_acquired();
  KLOCK_TRY(result, work_on_item(batch, run, item, file));
  // Without --changed only a failure needs this, as a success leaves a mark that counts first.
  if (!batch.request.changed && file.is_regular && result.end == ItemEnd::failed &&
      run.outcome.report.outcome == Outcome::completed && run.outcome.report.command_exit)
    static_cast<void>(note_start(batch, run));
  return result;
}

// See Once::replaces.
ItemResult attempt_item(const Batch& batch, const Context& context, SignalReader& signals,
                        std::string_view item, WorkerState& worker, bool replaces) {
  RunRequest request = request_for_item(batch, item);
  auto argv = batch.command_of(item);
  if (!argv) return report_failed_item(batch, context, item, argv.error().what, argv.error().hint.text);
  request.command = *std::move(argv);
  Run run{request, context.settings, signals, FallbackPolicy(context)};
  auto result = item_steps(batch, run, request, item, worker, replaces);
  if (run.command && run.command->is_guard_idle()) worker.idle_command = std::move(run.command);
  if (result && result->end == ItemEnd::failed && records_output(context.settings)) {
    result->output = run.output.last_lines(k_output_lines, k_longest_output_line);
    if (has_url_secret(item)) result->output = shortened(masked_urls(result->output), k_longest_output);
  }
  return result ? *std::move(result) : ItemResult{.error = std::move(result).error()};
}

}  // namespace

ItemResult run_item(const Batch& batch, const Context& context, const SignalReader& signals,
                    std::string_view item, WorkerState& worker) {
  auto reader = signals.reopen();
  if (!reader) return {.error = reader.error()};
  // A signal from before the start is not for this command. The dispatcher knows whether it ends the call.
  if (reader->take()) return {};
  if (const FileState* const file = batch.file_of(item); file != nullptr && !file->is_regular)
    return end_for_file(batch, context, item, *file);
  const ItemResult result = attempt_item(batch, context, *reader, item, worker, false);
  return result.has_other_version ? attempt_item(batch, context, *reader, item, worker, true) : result;
}

std::string quoted_item(std::string_view item) {
  return "'" + shortened(masked_urls(item), k_longest_item_shown) + "'";
}

std::string with_output_path(const std::string& hint, const Batch& batch, std::string_view item) {
  const auto path = batch.output_path_of(item);
  return path ? hint + (hint.empty() ? "" : "; ") + "its output is in " + shell_word(*path) : hint;
}

ItemResult report_failed_item(const Batch& batch, const Context& context, std::string_view item,
                              const std::string& why, const std::string& hint) {
  ProgressLine::erase(context.say, batch.request);
  context.tell(batch.request.name, quoted_item(item) + " has failed: " + why, hint);
  return {ItemEnd::failed, why};
}

}  // namespace klock
