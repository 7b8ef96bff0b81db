// SPDX-License-Identifier: MIT
#include "jobs/job_status.hpp"

#include <algorithm>
#include <array>

namespace klock {
namespace {

JobState state_of_job(const JobStatus& job, const JobRecord& record) {
  if (job.pause) return JobState::paused;
  if (record.is_damaged) return JobState::damaged;
  const auto since_ms = record.last_success_ms ? record.last_success_ms : record.first_start_ms;
  if (job.expect && since_ms && job.now_ms - *since_ms >= job.expect->count()) return JobState::late;
  if (job.current) return JobState::running;
  if (job.has_failed) return JobState::failed;
  return job.last_success_ms ? JobState::ok : JobState::is_new;
}

}  // namespace

std::string_view job_state_name(JobState state) {
  constexpr std::array k_states{"paused", "damaged", "late", "running", "failed", "ok", "new"};
  return k_states.at(static_cast<std::size_t>(state));
}

JobStatus job_status(const JobRecord& record, const std::set<std::string>& dead, std::optional<Pause> pause,
                     std::int64_t now_ms) {
  JobStatus job{.name = {},
                .now_ms = now_ms,
                .expect = record.expect,
                .first_start_ms = record.first_start_ms,
                .last_success_ms = record.last_success_ms,
                .pause = std::move(pause),
                .runs = record.ended,
                .is_batch = record.is_batch};
  for (JobRun run : record.open) {
    if (!dead.contains(run.id)) {
      run.held = Milliseconds(std::max<std::int64_t>(now_ms - run.start_ms, 0));
      run.result = job_state_name(JobState::running);
      job.open_ids.insert(job.open_ids.end(), {run.id, run.hold});
      job.current = std::move(run);
    } else {
      run.result = event_name(EventKind::expired);
      job.runs.push_back(std::move(run));
    }
  }
  std::ranges::sort(job.runs, std::ranges::greater(), &JobRun::place);
  if (job.runs.size() > k_runs_of_job) job.runs.resize(k_runs_of_job);
  job.has_failed =
      !job.runs.empty() && std::max(record.success_place, record.dismissal_place) < job.runs.front().place;
  job.ends_with_success =
      !job.has_failed && record.open.empty() && record.last_success_ms >= record.changed_ms;
  job.state = state_of_job(job, record);
  return job;
}

}  // namespace klock
