// SPDX-License-Identifier: MIT
// What a run adds to the record of its job, beside the lines that the store writes with the hold.
#include "app/jobs/job_writer.hpp"
#include "app/run/run.hpp"
#include "app/run/start_hint.hpp"
#include "flock/file_name.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

std::string end_line(const Run& run, EventKind kind, RunResult result, std::string reason,
                     bool found_done = false) {
  Event end = event_of(kind, run.plan.claims.front());
  end.held = Milliseconds(run.outcome.report.held_ms);
  end.result = result;
  end.reason = std::move(reason);
  end.found_done = found_done;
  return job_line(end);
}

std::string line_of_failed_start(const Run& run) {
  return end_line(run, EventKind::released, RunResult::failed,
                  "exit " + std::to_string(run.outcome.report.exit_status));
}

// The text that is stored for a failure. The counts of a batch stay its last line.
std::string text_of_failure(const Run& run, const Work& work) {
  std::string text = work.output.value_or("");
  if (!work.output && records_output(run.settings)) text = run.output.tail();
  if (!run.request.output) return text;
  if (work.end.exec_error) text += "klock: " + stored_text_of_failed_start(*work.end.exec_error) + '\n';
  if (run.output.is_disk_full())
    text.insert(text.rfind('\n') + 1,
                "klock: no space is left for " + *run.request.output + ": its file system is full\n");
  return text;
}

std::string line_of_work(const Run& run, const Work& work) {
  const RunReport& report = run.outcome.report;
  if (work.end.exec_error) return line_of_failed_start(run);
  if (report.outcome == Outcome::skipped || (work.answer && report.outcome == Outcome::interrupted) ||
      !work.has_result)
    return end_line(run, EventKind::released, RunResult::none, {}, report.outcome == Outcome::skipped);
  EventKind kind = EventKind::released;
  if (report.outcome == Outcome::forced) kind = EventKind::forced;
  if (report.outcome == Outcome::lost) kind = EventKind::lost;
  return end_line(run, kind, report.exit_status == 0 ? RunResult::succeeded : RunResult::failed,
                  describe_end(work.end));
}

// Whether the store has missed the run's result. It knows no result without a started command, and a hold
// that was removed has no release.
bool is_unseen(Run& run, const Work& work) {
  if (run.locks->lease().joined) return run.has_joined_start;
  const Outcome outcome = run.outcome.report.outcome;
  return work.end.exec_error ||
         (work.answer && (outcome == Outcome::error || outcome == Outcome::max_hold)) ||
         (run.locks->first().lost && !work.end.expired);
}

// The record may lack the start of a hold that has just begun, and a user may lack the right to inspect.
bool is_hold_of_run(const Context& context, JobWriter& writer, const Claim& claim, const Lease& lease) {
  const auto record = writer.read(claim.job->name);
  if (!record || std::ranges::count(record->open, lease.joined_id, &JobRun::id) > 0 ||
      std::ranges::count(record->ended, lease.joined_id, &JobRun::id) > 0)
    return true;
  const auto state = context.store->inspect(claim.lock, std::min(context.deadline(), lease.deadline), {});
  return state && std::ranges::any_of(state->holders, [&](const Holder& holder) {
           return holder.id == lease.joined_id && holder.who.has_result;
         });
}

}  // namespace

void record_joined_start(Run& run, const Lease& lease) {
  if (!lease.joined || (!run.request.job && !run.request.expect)) return;
  Claim claim = run.plan.claims.front();
  if (run.plan.pool) claim.lock = run.plan.pool->asked();
  JobWriter writer(run.context(), (lease.deadline - BootClock::now()) / 4);
  run.has_joined_start = run.request.job || !is_hold_of_run(run.context(), writer, claim, lease);
  if (run.has_joined_start)
    writer.append(claim.job->name, joined_line(claim, lease.joined_id));
  else
    writer.store_expectation(claim);
}

void record_no_work(const Run& run) {
  if (run.has_joined_start)
    JobWriter(run.context())
        .append(run.plan.claims.front().job->name, end_line(run, EventKind::released, RunResult::none, {}));
}

// Root's attempt at another user's line must not leave a job of root, which would soon be late.
void forget_attempt_of_root(const Run& run) {
  if (geteuid() != 0) return;
  const Context& context = run.context();
  const std::string& name = run.plan.claims.front().job->name;
  const auto record = JobWriter(context).read(name);
  if (record && record->ended.empty() && record->open.empty() && !record->last_success_ms &&
      record->paused_until_ms <= wall_ms())
    static_cast<void>(context.store->facets().jobs->forget_job(name, context.deadline()));
}

// The guard was forked before the run knew that it joins a hold, so only the record can tell.
void record_in_guard(const Run& run, bool started) {
  const Claim& claim = run.plan.claims.front();
  if (claim.ancestors.empty() || (!run.request.job && !run.request.expect)) return;
  JobWriter writer(run.context());
  if (std::ranges::count(writer.read(claim.job->name).value_or(JobRecord()).open, claim.token.id(),
                         &JobRun::id) == 0)
    return;
  Event end = event_of(EventKind::released, claim);
  end.result = result_of(claim, started, run.in_guard.has_succeeded);
  writer.append(claim.job->name, job_line(end));
}

Duration time_to_record_work(Run& run, const Work& work) {
  const bool may_be_away = run.locks->first().lost || work.is_signalled;
  return std::min(run.settings.store_timeout.value, may_be_away ? JobWriter::k_brief : Duration::max());
}

void record_work(Run& run, const Work& work) {
  const Claim& claim = run.plan.claims.front();
  if (is_unseen(run, work))
    JobWriter(run.context(), time_to_record_work(run, work)).append(claim.job->name, line_of_work(run, work));
  const RunReport& report = run.outcome.report;
  if (report.exit_status == 0 || report.outcome == Outcome::skipped ||
      (run.locks->lease().joined && !run.has_joined_start))
    return;
  const std::string output = text_of_failure(run, work);
  const std::string file =
      run.output.has_text() && !records_output(run.settings) ? real_path(*run.request.output) : "";
  if (!output.empty() || !file.empty())
    JobWriter(run.context()).append(claim.job->name, output_line(claim, output, file));
}

}  // namespace klock
