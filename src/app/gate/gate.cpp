// SPDX-License-Identifier: MIT
// Every reason for which a line may not start, in the order of the checks. A line that passes may still find
// its work done, its lock busy or paused, or its store unreachable.
//
// A new check is a function in checks.cpp, a row here, and a row in klock-run(1).
// tests/e2e/all_stores/gate/test_gate.py compares the two tables, and needs a scene for it.
#include "app/gate/gate.hpp"

#include "app/each/whole_list/preview.hpp"
#include "app/gate/checks.hpp"
#include "app/gate/refusal_record.hpp"
#include "flock/file_name.hpp"

namespace klock {
namespace {

constexpr unsigned k_runs = k_plain_run | k_once_run | k_flock_run;
constexpr unsigned k_batches = k_invocation | k_preview;
constexpr unsigned k_lists = k_batches | k_clear;
constexpr unsigned k_setting_marks = k_once_run | k_invocation;
constexpr unsigned k_reading_marks = k_once_run | k_batches;
constexpr unsigned k_all_lines = k_runs | k_lists;
constexpr bool k_needs_real_start = false;  // a dry run has neither the line's output nor its locks

// clang-format off
constexpr Check k_checks[] = {
    {"the options cannot be parsed",
     Stage::options, k_all_lines, nullptr, Recorded::never},

    {"the file of flock cannot be opened or locked",
     Stage::file, k_flock_run, nullptr},

    {"a setting is wrong, or has got lost",
     Stage::settings, k_all_lines, nullptr, Recorded::never},

    {"the command's placeholders are wrong",
     Stage::line, k_lists, checks::placeholders, Recorded::if_watched, Shares::reason},
    {"the string of -c cannot get pipefail",
     Stage::line, k_reading_marks, checks::pipefail, Recorded::if_watched, Shares::reason},
    {"a name or the value of an option is not valid",
     Stage::line, k_runs | k_batches, checks::values, Recorded::never},
    {"the options do not fit each other or the store",
     Stage::line, k_all_lines, checks::options, Recorded::if_watched, Shares::reason},
    {"the next start would empty the file of >",
     Stage::line, k_setting_marks, checks::standard_output, Recorded::if_watched, Shares::reason, k_needs_real_start},
    {"the job is another user's",
     Stage::line, k_once_run | k_lists, checks::owner, Recorded::never},
    {"the command cannot be run",
     Stage::line, k_runs, checks::program, Recorded::always},
    {"the list would come from a terminal",
     Stage::line, k_lists, checks::source_of_list},
    {"the list is unreadable, too large or ambiguous",
     Stage::line, k_lists, checks::list, Recorded::always},
    {"the place of --output or --output-dir cannot be created",
     Stage::line, k_runs | k_batches, checks::output, Recorded::always},
    {"another host runs the batch with the same state directory",
     Stage::line, k_invocation, checks::other_hosts, Recorded::if_watched, Shares::reason, k_needs_real_start},

    {"the job is paused in the default store, and the server does not know it",
     Stage::store, k_runs | k_batches, checks::unmoved_pause, Recorded::never},
    {"Redis has lost the marks that this host has seen there",
     Stage::store, k_reading_marks, checks::lost_marks},
    {"the work is marked in the default store, but not on the server",
     Stage::store, k_reading_marks, checks::unmoved_marks, Recorded::if_watched, Shares::reason},
    {"the work is marked on a server, but the line has no URL",
     Stage::store, k_reading_marks, checks::missing_url},

    {"the store refuses the login, a permission or its directory",
     Stage::take, k_runs | k_invocation, checks::access},
    {"Redis evicts keys",
     Stage::take, k_runs | k_invocation, checks::eviction},
    {"the lock is held in a way that does not fit, or the URL does not fit the server",
     Stage::take, k_runs | k_invocation, checks::fit},

    {"another --job has marked the key",
     Stage::mark, k_once_run, checks::job_of_mark, Recorded::always},

    {"a mark could not be stored",
     Stage::held, k_once_run, checks::place_of_mark, Recorded::always},
    {"a sandbox denies the flush",
     Stage::held, k_setting_marks, checks::flush, Recorded::always},
    {"the account has marks under an earlier number",
     Stage::held, k_reading_marks, checks::earlier_number},
    {"the work is marked in another state directory",
     Stage::held, k_once_run, checks::other_directories, Recorded::never},

    // A batch learns these only from the marks of its items, and from their first take.
    {"the work is marked in the default store, but not on the server",
     Stage::items, k_batches, checks::unmoved_items, Recorded::if_watched, Shares::reason},
    {"a mark could not be stored",
     Stage::items, k_invocation, checks::first_take, Recorded::always},
    {"the work is marked in another state directory",
     Stage::items, k_invocation, checks::items_in_other_directories},
    {"no file of the list exists",
     Stage::items, k_batches, checks::listed_files, Recorded::always},
};
// clang-format on

LineKind kind_of_line(const EachRequest& request) {
  if (request.clear) return k_clear;
  return is_preview(request) && !request.dry_run ? k_preview : k_invocation;
}

}  // namespace

Gate::Gate(const RunRequest& request, const Context& context)
    : Gate(request, context, request.once ? k_once_run : k_plain_run) {}

Gate::Gate(const EachRequest& request, const Context& context)
    : start_{request, context, kind_of_line(request), &request} {}

Status Gate::pass(Stage stage) {
  failed_ = nullptr;
  for (const Check& check : k_checks) {
    const bool applies =
        (check.lines & start_.kind) != 0 && (check.is_for_dry_run || !start_.request.dry_run);
    if (check.stage != stage || !applies) continue;
    if (Status passed = check.function(start_); !passed) {
      failed_ = &check;
      return passed;
    }
  }
  return {};
}

bool Gate::needs_store_checks() {
  return move_check_of(start_).is_needed();
}

int Gate::refuse(const Error& error, const Context& shown, const std::string& name) const {
  const int status = shown.fail(name, error);
  if (failed_ != nullptr) record_refusal(start_, *failed_, error);
  return status;
}

int refuse_file(const FlockRequest& request, const Error& error) {
  const int status = report_failure(request.flags, request.name, error);
  const bool is_job = !request.fd && !command_of(request).empty();
  if (!is_job) return status;
  RawValues flags = request.flags;
  flags["verbosity"].value = "-1";
  if (const auto context = open_context(flags, "flock")) {
    const RunRequest in_store = request.named(flock_name(real_path(request.name)));
    record_refusal({in_store, *context, k_flock_run},
                   *std::ranges::find(k_checks, Stage::file, &Check::stage), error);
  }
  return status;
}

}  // namespace klock
