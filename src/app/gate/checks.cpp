// SPDX-License-Identifier: MIT
#include "app/gate/checks.hpp"

#include "app/each/item_failure.hpp"
#include "app/each/progress_line.hpp"
#include "app/each/whole_list/whole_list.hpp"
#include "app/items/columns.hpp"
#include "app/jobs/job_owner.hpp"
#include "app/marks/disk_flush.hpp"
#include "app/marks/emptied_output.hpp"
#include "app/marks/other_marks.hpp"
#include "app/run/shell_command.hpp"
#include "app/run/start_hint.hpp"
#include "util/text/join.hpp"

#include <unistd.h>

#include <cerrno>

namespace klock {
namespace {

// An invocation is a shared run of the batch's name, whose program only the items need.
void plan_invocation(const EachRequest& request, Plan& plan) {
  Claim& claim = plan.claims.front();
  claim.who.is_reader = claim.job->is_reader = false;
  claim.job->is_invocation = true;
  claim.connection = ConnectionUse::always_shared;
  plan.missing.reset();
  plan.is_invocation = true;
  plan.marks = MarkedWork{{claim.lock, mark_key_of(request)}};
}

// Checks that the run can wait in a queue, as --latest and --replace must.
Status check_latest(const RunRequest& request, const Context& context) {
  if (!request.latest) return {};
  const std::string option = request.replace ? "--replace" : "--latest";
  if (context.store->facets().newest == nullptr)
    return failure(ErrorKind::usage,
                   option + " does not go with " + context.store->capabilities().name + ": it needs a queue",
                   "use postgres://, redis:// or redis-sentinel:// for that");
  const auto& wait = context.settings.wait;
  if (wait.value != Duration::zero()) return {};
  const bool is_flag = wait.origin == Origin::flag;
  return failure(is_flag ? ErrorKind::usage : ErrorKind::config,
                 option + " does not go with " +
                     (is_flag ? wait.source() : "the wait of 0 in " + wait.where) +
                     ": the newest run must wait, or it would be lost",
                 "to limit the wait, use -w with a time above 0");
}

Error failed_start(const std::string& program, int error, Hint hint) {
  return {error == ENOENT ? ErrorKind::no_program : ErrorKind::bad_program,
          describe_failed_start(program, error), std::move(hint)};
}

Status as_status(const std::optional<Error>& error) {
  return error ? Unexpected(*error) : Status();
}

Status refuse_take(const Start& start, ErrorKind kind) {
  return start.take_error && start.take_error->kind == kind ? as_status(start.take_error) : Status();
}

// Only in the default store can the marks lack a place while the locks have one.
Status foresee_place_of_marks(const Context& context) {
  const HostStore* const host = context.store->facets().host;
  return host != nullptr ? host->foresee_place() : Status();
}

}  // namespace

MoveCheck& move_check_of(Start& start) {
  if (!start.moves)
    start.moves.emplace(start.context, start.batch ? planned_work(*start.batch, start.context)
                                                   : planned_work(start.request, start.context, start.plan));
  return *start.moves;
}

Status checks::placeholders(Start& start) {
  KLOCK_TRY(line, ItemLine::parse(*start.each, users_shell()));
  start.item_line.emplace(std::move(line));
  return {};
}

Status checks::pipefail(Start& start) {
  if (start.request.shell_command) KLOCK_CHECK(marking_shell_command(*start.request.shell_command));
  return {};
}

Status checks::values(Start& start) {
  KLOCK_TRY(plan, make_plan(start.request, start.context));
  start.plan = std::move(plan);
  if (start.each != nullptr) plan_invocation(*start.each, start.plan);
  return {};
}

Status checks::options(Start& start) {
  if (start.each != nullptr) {
    KLOCK_TRY(names, item_names_of(*start.each, start.context));
    start.item_names.emplace(std::move(names));
  }
  KLOCK_CHECK(check_latest(start.request, start.context));
  for (const Claim& claim : start.plan.claims) KLOCK_CHECK(start.context.store->accepts(claim));
  return {};
}

Status checks::standard_output(Start& start) {
  return start.each != nullptr ? check_standard_output(*start.each) : check_standard_output(start.request);
}

Status checks::owner(Start& start) {
  if (start.item_names) {
    const LockName& batch = start.item_names->batch();
    return check_job_owner(start.context, start.request, batch.name, batch);
  }
  const Claim& claim = start.plan.claims.front();
  return check_job_owner(start.context, start.request, claim.job->name, claim.lock, claim.once);
}

// A real run learns of a wrong #! line from execve(2), under its lock.
Status checks::program(Start& start) {
  const auto& missing = start.plan.missing;
  if (!missing) {
    const std::string& word = start.plan.command.argv.front();
    const int error = start.request.dry_run ? interpreter_error(word) : 0;
    if (error == 0) return {};
    return Unexpected(failed_start(word, error, failed_exec_hint(word, error)));
  }
  std::vector<std::string> hints{mistaken_name_hint(start.request.name),
                                 missing_program_hint(missing->program)};
  if (!start.request.dry_run) hints.emplace_back("nothing was acquired");
  std::erase(hints, "");
  start.stored_reason = start.request.output ? stored_text_of_failed_start(missing->error) : "";
  return Unexpected(failed_start(missing->program, missing->error, join(hints, "; ")));
}

Status checks::source_of_list(Start& /*start*/) {
  if (isatty(STDIN_FILENO) == 0) return {};
  return failure(ErrorKind::usage, "the list of items comes from standard input, which is a terminal",
                 "use a pipe or <FILE, as in: find in -type f | klock each ...");
}

Status checks::list(Start& start) {
  const EachRequest& request = *start.each;
  const Messenger& say = start.context.say;
  const auto on_slow = [&] {
    if (speaks_to_terminal(say))
      say.tell(about(request.name, "still reading the list", {}, "no item starts before its end"));
  };
  KLOCK_TRY(text, read_list(STDIN_FILENO, request.null, on_slow));
  start.list = std::move(text);
  KLOCK_TRY(items, split_list(start.list.view(), request.null, request.changed ? sizeof(FileState) : 0));
  if (request.column_separator) KLOCK_CHECK(check_identities(items, *request.column_separator));
  Batch& batch = start.batch.emplace(request, *start.item_line, *start.item_names, std::move(items));
  if (request.column_separator && !request.null)
    batch.broken_rows = {start.list.view(), *request.column_separator};
  return {};
}

Status checks::output(Start& start) {
  const RunRequest& request = start.request;
  if (start.each != nullptr && start.each->output_dir) {
    const std::string& directory = *start.each->output_dir;
    return request.dry_run ? OutputFile::check_directory(directory) : OutputFile::make_directory(directory);
  }
  if (!request.output) return {};
  if (request.dry_run) return OutputFile::check(*request.output);
  KLOCK_TRY(file, OutputFile::open(*request.output));
  start.output = std::move(file);
  return {};
}

Status checks::other_hosts(Start& start) {
  KLOCK_TRY(marks, start.context.store->marks());
  KLOCK_TRY(lock, marks->exclude_other_hosts(start.plan.marks->name));
  start.against_other_hosts = std::move(lock);
  return {};
}

Status checks::unmoved_pause(Start& start) {
  return move_check_of(start).check_unmoved_pause(start.interrupt);
}

Status checks::lost_marks(Start& start) {
  return move_check_of(start).check_lost_marks(start.interrupt);
}

Status checks::unmoved_marks(Start& start) {
  return move_check_of(start).check_unmoved_marks(start.interrupt);
}

Status checks::missing_url(Start& start) {
  return move_check_of(start).check_missing_url(start.interrupt);
}

Status checks::access(Start& start) {
  return refuse_take(start, ErrorKind::refused);
}

Status checks::eviction(Start& start) {
  return refuse_take(start, ErrorKind::evicting);
}

Status checks::fit(Start& start) {
  return refuse_take(start, ErrorKind::config);
}

Status checks::job_of_mark(Start& start) {
  return check_mark_of_run(*start.mark, start.plan.work);
}

Status checks::place_of_mark(Start& start) {
  if (start.request.dry_run) return foresee_place_of_marks(start.context);
  KLOCK_TRY(marks, start.context.store->marks());
  return marks->prepare_marks();
}

Status checks::flush(Start& start) {
  return start.context.settings.sync.value ? check_flush_allowed() : Status();
}

Status checks::earlier_number(Start& start) {
  return check_earlier_number(start.context);
}

Status checks::other_directories(Start& start) {
  const Claim& claim = start.plan.claims.front();
  return check_other_marks(start.context, claim.lock, *claim.once);
}

Status checks::unmoved_items(Start& start) {
  const std::string& item = start.items.marked_on_host;
  return item.empty() ? Status() : Unexpected(move_check_of(start).marked_on_host(item));
}

Status checks::first_take(Start& start) {
  if (start.request.dry_run && start.items.has_pending_item) return foresee_place_of_marks(start.context);
  return as_status(start.items.store_error);
}

// Root has one state directory, so any other is a user's.
Status checks::items_in_other_directories(Start& start) {
  start.is_work_of_other_user = start.items.marked_elsewhere && geteuid() == 0;
  return as_status(start.items.marked_elsewhere);
}

Status checks::listed_files(Start& start) {
  return start.items.knows_no_file ? Unexpected(no_listed_file(*start.batch)) : Status();
}

}  // namespace klock
