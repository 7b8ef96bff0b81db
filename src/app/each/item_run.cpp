// SPDX-License-Identifier: MIT
#include "app/each/item_run.hpp"

#include "app/each/progress_line.hpp"
#include "app/run/run.hpp"
#include "app/run/start_hint.hpp"
#include "util/text/unicode.hpp"

namespace klock {
namespace {

constexpr std::size_t k_longest_item_shown = 500;

std::vector<std::string> command_with_item(std::vector<std::string> command, std::string_view item) {
  bool has_item = false;
  for (std::string& word : command)
    for (std::size_t at = word.find("{}"); at != word.npos; at = word.find("{}", at + item.size())) {
      word.replace(at, 2, item);
      has_item = true;
    }
  if (!has_item) command.emplace_back(item);
  return command;
}

RunRequest request_for_item(const Batch& batch, std::string_view item) {
  RunRequest request;
  request.flags = batch.request.flags;
  request.name = batch.names.lock_of(item).name;
  request.once = batch.once_key;
  request.item = item;
  request.shell_command = batch.request.shell_command;
  if (!request.shell_command) request.command = command_with_item(batch.request.command, item);
  return request;
}

// The dispatcher does all the waiting. Returns nullopt if the lock is held now.
Result<std::optional<ItemEnd>> try_item_lock(Run& run) {
  ItemEnd end = ItemEnd::untried;
  AcquireOptions options;
  options.adjust_policy = [](WaitPolicy& policy) {
    policy.wait = false;
    policy.is_overdue = nullptr;
  };
  options.on_busy = [&](const Busy& busy) { end = busy.pause ? ItemEnd::paused : ItemEnd::busy; };
  KLOCK_TRY(acquired, acquire_locks(run, options));
  if (acquired) return std::nullopt;
  return run.outcome.report.outcome == Outcome::skipped ? ItemEnd::skipped : end;
}

// Words the failure as `klock run` would, but in one line.
ItemResult report_item_end(const Batch& batch, Run& run, const JobOutcome& end) {
  std::string why = describe_end(end);
  std::string hint;
  if (const int signal = end.asked_to_end != 0 ? end.asked_to_end : end.passed_on.signal; signal != 0)
    why = "the command was interrupted by SIG" + signal_name(signal);
  else if (end.stopped != StopCause::none)
    why = "the command was stopped";
  run.outcome.decide(end, run.settings, run.plan.job.argv[0],
                     [&](const std::string& what, const std::string& advice) {
                       why = what;
                       hint = advice;
                     });
  if (run.outcome.report.exit_status != 0 || end.stopped != StopCause::none)
    return report_failed_item(batch, run.context(), *run.request.item, why, hint);
  // The release has said why the mark is missing. Every further item might have to be repeated too.
  const ErrorKind kind = run.context().store->capabilities().leases ? ErrorKind::unsafe : ErrorKind::system;
  return {.end = ItemEnd::failed,
          .error = Error{kind, "the mark of an item is not confirmed, so no further item was started"}};
}

Result<ItemResult> item_steps(const Batch& batch, Run& run, int kept_fd,
                              const std::function<void()>& on_acquired) {
  std::optional<Plan::Missing> missing;
  KLOCK_CHECK(plan_run(run, [&](Plan& plan) { missing.swap(plan.missing); }));
  if (missing)
    return report_failed_item(batch, run.context(), *run.request.item,
                              describe_failed_start(missing->program, missing->error),
                              missing_program_hint(missing->program));
  run.plan.job.output_fd = batch.output_fd;
  run.plan.job.kept_fds = {kept_fd};
  KLOCK_TRY(refusal, try_item_lock(run));
  if (refusal) return ItemResult{*refusal};
  on_acquired();
  // If the command cannot be stopped, the call has warned of that for all items.
  KLOCK_TRY(work, supervise_work(run, false));
  // A command that ends gracefully after a signal may have done only a part of its item.
  if (work.is_signalled && work.end.stopped == StopCause::none) work.end.stopped = StopCause::forced;
  release_locks(run, work);
  return work.is_marked ? ItemResult{ItemEnd::done} : report_item_end(batch, run, work.end);
}

}  // namespace

ItemResult run_item(const Batch& batch, const Context& context, const SignalReader& signals,
                    std::string_view item, int kept_fd, const std::function<void()>& on_acquired) {
  auto reader = signals.reopen();
  if (!reader) return {.error = reader.error()};
  // A signal from before the start is not for this command. The dispatcher knows whether it ends the call.
  if (reader->take()) return {};
  const RunRequest request = request_for_item(batch, item);
  Run run{request, context.settings, *reader, FallbackPolicy(context)};
  auto result = item_steps(batch, run, kept_fd, on_acquired);
  return result ? *std::move(result) : ItemResult{.error = std::move(result).error()};
}

ItemResult report_failed_item(const Batch& batch, const Context& context, std::string_view item,
                              const std::string& why, const std::string& hint) {
  const std::string what = "'" + shortened(std::string(item), k_longest_item_shown) + "' has failed: " + why;
  std::string message = about(batch.request.name, what, context.store->describe(), hint);
  ProgressLine::erase(context.say);
  context.say.tell(message);
  return {ItemEnd::failed, std::move(message)};
}

}  // namespace klock
