// SPDX-License-Identifier: MIT
#include "app/reports/batch_lookup.hpp"

#include "app/jobs/job_lookup.hpp"
#include "app/users/user_contexts.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr std::size_t k_failures_per_request = 1000;

// A job with reports, and what remains of their failures.
struct ReportedJob {
  JobStatus* job;
  BatchReports reports;
  std::vector<ItemFailure> failures = {};
};

Result<std::vector<ReportedJob>> read_reports(const Context& context, const std::vector<JobStatus*>& jobs,
                                              Interrupt interrupt) {
  std::vector<ReportedJob> found;
  ReportStore* const store = context.store->facets().reports;
  if (store == nullptr || jobs.empty()) return found;
  std::vector<ReportName> names;
  std::vector<std::size_t> counts;
  for (const JobStatus* job : jobs) {
    const std::vector<ReportName> own = report_names(job->lock, job->holders);
    names.insert(names.end(), own.begin(), own.end());
    counts.push_back(own.size());
  }
  const auto stored = store->read_reports(names, context.deadline(), interrupt);
  if (!stored && stored.error().kind == ErrorKind::refused) return found;
  KLOCK_CHECK(stored);
  std::span<const StoredReport> rest = *stored;
  for (std::size_t i = 0; i < jobs.size(); rest = rest.subspan(counts[i++])) {
    BatchReports reports = parse_reports(jobs[i]->lock, jobs[i]->holders, rest.first(counts[i]));
    if (!reports.running.empty() || !reports.last.empty()) found.push_back({jobs[i], std::move(reports)});
  }
  return found;
}

Status combine_reports(const Context& context, std::vector<ReportedJob>& found, Interrupt interrupt) {
  FailuresOfBatches all;
  for (auto& [job, reports, failures] : found) {
    drop_outdated(reports, *job, true);
    failures = distinct_failures(reports);
    all.emplace_back(&job->lock, &failures);
  }
  KLOCK_CHECK(drop_marked_failures(context, all, interrupt));
  for (auto& [job, reports, failures] : found) {
    drop_outdated(reports, *job, !failures.empty());
    job->batch = batch_status(reports, std::move(failures), *job);
    if (!job->batch || job->batch->failed == 0) continue;
    job->batch->dismissal = context.command(
        "jobs", "--forget --failed " + user_option(context.other_user) + lock_arguments(job->lock.name));
    if (job->state == JobState::ok || job->state == JobState::is_new) job->state = JobState::failed;
  }
  return {};
}

// Only a job's record tells whether its last reports count.
Status add_records(const Context& context, const std::vector<ReportedJob>& found, Interrupt interrupt) {
  if (std::ranges::all_of(found, [](const ReportedJob& one) { return one.reports.last.empty(); })) return {};
  KLOCK_TRY(stored, read_records(context, found.size() == 1 ? found.front().job->lock.name : "", interrupt));
  for (const ReportedJob& one : found) {
    JobStatus job = job_status(parse_job(stored.records[one.job->lock.name]), {}, {}, stored.now_ms);
    job.lock = one.job->lock;
    *one.job = std::move(job);
  }
  return {};
}

Status add_batches_of_user(const Context& context, std::vector<JobStatus> jobs, Batches& batches,
                           Interrupt interrupt) {
  std::vector<JobStatus*> wanted;
  for (JobStatus& job : jobs) wanted.push_back(&job);
  KLOCK_TRY(found, read_reports(context, wanted, interrupt));
  KLOCK_CHECK(add_records(context, found, interrupt));
  KLOCK_CHECK(combine_reports(context, found, interrupt));
  for (const JobStatus& job : jobs) {
    if (!job.batch) continue;
    const auto [known, is_new] = batches.emplace(job.lock.key, *job.batch);
    if (!is_new) add_batch(known->second, *job.batch);
  }
  return {};
}

}  // namespace

Status drop_marked_failures(const Context& context, const FailuresOfBatches& batches, Interrupt interrupt) {
  std::vector<MarkName> names;
  for (const auto& [batch, failures] : batches)
    for (const ItemFailure& failure : *failures)
      names.push_back({{failure.lock, batch->key + failure.lock.substr(batch->name.size())}, failure.key});
  BriefMarks marks;
  while (marks.size() < names.size()) {
    const auto rest = std::span(names).subspan(marks.size());
    const auto some = rest.first(std::min(rest.size(), k_failures_per_request));
    auto read =
        context.store->facets().marks->read_marks({some.begin(), some.end()}, context.deadline(), interrupt);
    if (!read && read.error().kind == ErrorKind::refused) read = BriefMarks(some.size());
    KLOCK_CHECK(read);
    marks.insert(marks.end(), read->begin(), read->end());
  }
  auto next = marks.begin();
  for (const auto& [batch, failures] : batches)
    for (ItemFailure& failure : std::exchange(*failures, {}))
      if (const auto& mark = *next++;
          !mark || mark->note.has_grown || (failure.mark_ms != 0 && mark->since_wall_ms == failure.mark_ms))
        failures->push_back(std::move(failure));
  return {};
}

Status add_batches(const Context& context, std::vector<JobStatus>& jobs) {
  std::vector<JobStatus*> wanted;
  for (JobStatus& job : jobs)
    if (job.is_batch || !job.holders.empty() || !job.ends_with_success) wanted.push_back(&job);
  KLOCK_TRY(found, read_reports(context, wanted, {}));
  return combine_reports(context, found, {});
}

Result<Batches> batches_of(const Context& context, const std::vector<LockState>& states,
                           Interrupt interrupt) {
  std::vector<JobStatus> jobs;
  std::set<std::string> names;
  for (const LockState& state : states)
    if (state.occupancy != Occupancy::held || state.mode != Mode::exclusive) {
      jobs.push_back({.name = {}, .lock = state.lock, .holders = state.holders});
      names.insert(state.lock.name);
    }
  Batches batches;
  if (jobs.empty()) return batches;
  const UserContexts users(context, [&](const std::string& name) { return names.contains(name); });
  for (const Context* user : users.all()) KLOCK_CHECK(add_batches_of_user(*user, jobs, batches, interrupt));
  return batches;
}

void tell_of_unread_reports(const Context& context, const std::string& subject, const Error& error) {
  context.tell(subject, "warning: the progress and the failed items of batches are left out: " + error.what,
               "ask again");
}

void forget_reports(const Context& context, const LockName& job) {
  const Facets store = context.store->facets();
  if (store.reports == nullptr) return;
  std::vector<ReportName> names = report_names(job, {});
  StoredJobs stored = store.jobs->read_jobs(job.name, context.deadline(), {}).value_or(StoredJobs{});
  for (const JobRun& run : parse_job(stored.records[job.name]).open)
    if (report_life(run.hold)) names.push_back({job, run.hold});
  static_cast<void>(store.reports->remove_reports(names, context.deadline()));
}

}  // namespace klock
