// SPDX-License-Identifier: MIT
// `klock jobs`: shows the jobs of all hosts, checks them, or forgets one.
#include "output/jobs/jobs.hpp"

#include "app/jobs/job_lookup.hpp"
#include "app/jobs/job_writer.hpp"
#include "app/reports/batch_lookup.hpp"
#include "commands/commands.hpp"
#include "holder/identity.hpp"
#include "jobs/job_line.hpp"
#include "output/display_width.hpp"
#include "output/escape.hpp"
#include "output/stdout.hpp"
#include "util/environment.hpp"
#include "util/exit_status.hpp"
#include "util/random.hpp"
#include "util/text/join.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

int tell_of_no_job(const Context& context, const std::string& name) {
  context.tell(name, "there is no such job", "'" + context.command("jobs") + "' lists them");
  return k_exit_no;
}

Result<int> dismiss_failures(const Context& context, const std::string& name) {
  const KeptConnection connection(*context.store);
  KLOCK_TRY(job, job_named(context, name, {}));
  const Facets store = context.store->facets();
  KLOCK_TRY(stored, store.jobs->read_jobs(job.lock.name, context.deadline(), {}));
  if (stored.records.empty()) return tell_of_no_job(context, name);
  if (store.reports != nullptr)
    KLOCK_CHECK(store.reports->remove_reports({{job.lock, k_report_with_failures}}, context.deadline()));
  KLOCK_TRY(token, random_hex128());
  const Claim claim{
      .lock = job.lock, .token = {token}, .who = describe_self("klock", {}), .job = JobRef{job.lock.name}};
  KLOCK_CHECK(store.jobs->append_to_job(
      job.lock.name, shifted_lines(dismissal_line(claim), Milliseconds(stored.now_ms - wall_ms())),
      context.deadline()));
  return k_exit_ok;
}

Result<int> forget_job(const Context& context, const std::string& name) {
  const KeptConnection connection(*context.store);
  KLOCK_TRY(job, job_named(context, name, {}));
  forget_reports(context, job.lock);
  auto forgotten = context.store->facets().jobs->forget_job(job.lock.name, context.deadline());
  if (const auto state = context.store->inspect(job.lock, context.deadline(), {}); state && state->pause)
    JobWriter(context, Duration::max())
        .note_pause(job.lock, rest_of_pause(context, job.lock, *state->pause).value_or(k_job_life));
  KLOCK_TRY(was_there, std::move(forgotten));
  return was_there ? k_exit_ok : tell_of_no_job(context, name);
}

std::string table_of_jobs(const std::vector<JobStatus>& jobs, bool with_output) {
  if (isatty(STDOUT_FILENO) == 0) return jobs_table(jobs, false, 0, with_output);
  const bool has_colour = variable_text("NO_COLOR").empty() && variable_text("TERM") != "dumb";
  return jobs_table(jobs, has_colour, terminal_size(STDOUT_FILENO).width, with_output);
}

// One message for each of `patterns` that leaves nothing to check.
std::string unchecked_patterns(const std::vector<JobStatus>& jobs, std::vector<std::string> patterns,
                               const std::string& store) {
  if (patterns.empty()) patterns.emplace_back();
  std::string text;
  for (const std::string& pattern : patterns) {
    const auto fits = job_matcher(pattern);
    if (std::ranges::none_of(jobs, [&](const JobStatus& job) { return job.expect && fits(job.lock.name); }))
      text += about(pattern, "no job has an expectation", store,
                    "check that the job is started, with --expect and with this store and prefix") +
              "\n";
  }
  return text;
}

std::string text_of_jobs(const std::vector<JobStatus>& jobs, const JobsRequest& request,
                         const std::string& store) {
  using What = JobsRequest::What;
  if (request.what == What::json) return jobs_json(jobs);
  if (request.what == What::prometheus) return jobs_prometheus(jobs, store);
  if (request.what == What::table) return table_of_jobs(jobs, request.failed);
  if (request.what == What::check)
    return unchecked_patterns(jobs, request.patterns, store) + job_alerts(jobs, request.failed, store);
  std::string text;
  for (const JobStatus& job : jobs) text += terminal_safe(job.name) + "\n";
  return text;
}

Result<std::vector<JobStatus>> read_jobs_and_batches(const Context& context, const JobsRequest& request) {
  const KeptConnection connection(*context.store);
  KLOCK_TRY(jobs, read_jobs(context, request.patterns));
  if (request.what == JobsRequest::What::names && !request.failed) return jobs;
  const Status added = add_batches(context, jobs);
  // Without the reports, a batch with failed items may look fine.
  if (request.failed && request.what == JobsRequest::What::check) KLOCK_CHECK(added);
  if (!added) tell_of_unread_reports(context, "jobs", added.error());
  return jobs;
}

Result<int> show_jobs(const Context& context, const JobsRequest& request) {
  allow_stale_reads(context, "jobs");
  KLOCK_TRY(found, read_jobs_and_batches(context, request));
  if (request.failed && request.what != JobsRequest::What::check)
    std::erase_if(found, [](const JobStatus& job) { return !job.has_failure(); });
  const std::string text = text_of_jobs(found, request, context.store->describe());
  if (found.empty() && request.what == JobsRequest::What::table)
    tell_nothing_found(context, join(request.patterns, " "),
                       request.failed ? "no job has failed" : "no job has run");
  KLOCK_CHECK(write_stdout(text));
  for (const JobStatus& job : found)
    if (job.pause && request.what == JobsRequest::What::table && isatty(STDOUT_FILENO) != 0)
      context.tell(job.name, describe_pause(*job.pause));
  return request.what == JobsRequest::What::check && !text.empty() ? k_exit_no : k_exit_ok;
}

}  // namespace

int jobs(const JobsRequest& request) {
  const auto context = open_context(request.flags, "jobs");
  if (!context) return report_failure(request.flags, "jobs", context.error());
  const auto status =
      request.what == JobsRequest::What::forget
          ? (request.failed ? dismiss_failures : forget_job)(*context, request.patterns.front())
          : show_jobs(*context, request);
  return status ? *status : context->fail("jobs", status.error());
}

}  // namespace klock
