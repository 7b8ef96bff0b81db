// SPDX-License-Identifier: MIT
// `klock jobs`: shows the jobs of all hosts, checks them, or forgets one.
#include "output/jobs/jobs.hpp"

#include "app/jobs/job_lookup.hpp"
#include "commands/commands.hpp"
#include "output/escape.hpp"
#include "output/stdout.hpp"
#include "util/environment.hpp"
#include "util/exit_status.hpp"
#include "util/text/join.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

Result<int> forget_job(const Context& context, const std::string& name) {
  const KeptConnection connection(*context.store);
  KLOCK_TRY(job, job_named(context, name, {}));
  KLOCK_TRY(was_there,
            context.store->facets().jobs->forget_job(job.lock.name, store_deadline(context.settings)));
  if (was_there) return k_exit_ok;
  context.say.tell(about(name, "there is no such job", context.store->describe(), "'klock jobs' lists them"));
  return k_exit_no;
}

std::string text_of_jobs(const std::vector<JobStatus>& jobs, const JobsRequest& request,
                         const std::string& store) {
  using What = JobsRequest::What;
  if (request.what == What::json) return jobs_json(jobs);
  if (request.what == What::prometheus) return jobs_prometheus(jobs, store);
  if (request.what == What::table)
    return jobs_table(jobs, isatty(STDOUT_FILENO) != 0 && variable_text("NO_COLOR").empty() &&
                                variable_text("TERM") != "dumb");
  std::string text;
  if (request.what == What::names)
    for (const JobStatus& job : jobs) text += terminal_safe(job.name) + "\n";
  else if (std::ranges::none_of(jobs, [](const JobStatus& job) { return job.expect.has_value(); }))
    text = about(join(request.patterns, " "), "no job has an expectation", store,
                 "give the jobs --expect, and check the store and the prefix") +
           "\n";
  else
    text = late_jobs(jobs, store);
  return text;
}

Result<int> show_jobs(const Context& context, const JobsRequest& request) {
  allow_stale_reads(context, "jobs");
  KLOCK_TRY(found, read_jobs(context, request.patterns));
  const std::string text = text_of_jobs(found, request, context.store->describe());
  if (found.empty() && request.what == JobsRequest::What::table)
    tell_nothing_found(context, join(request.patterns, " "), "no job has run");
  KLOCK_CHECK(write_stdout(text));
  for (const JobStatus& job : found)
    if (job.pause && request.what == JobsRequest::What::table && isatty(STDOUT_FILENO) != 0)
      context.say.tell(about(job.name, describe_pause(*job.pause), context.store->describe(), {}));
  return request.what == JobsRequest::What::check && !text.empty() ? k_exit_no : k_exit_ok;
}

}  // namespace

int jobs(const JobsRequest& request) {
  const auto context = open_context(request.flags, "jobs");
  if (!context) return report_failure(request.flags, "jobs", context.error());
  const auto status = request.what == JobsRequest::What::forget
                          ? forget_job(*context, request.patterns.front())
                          : show_jobs(*context, request);
  return status ? *status : report_failure(context->say, "jobs", context->store->describe(), status.error());
}

}  // namespace klock
