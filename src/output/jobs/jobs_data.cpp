// SPDX-License-Identifier: MIT
// The output of `klock jobs` for programs; see output/jobs/jobs.hpp.
#include "output/jobs/jobs.hpp"
#include "output/json.hpp"
#include "output/prometheus.hpp"

#include <functional>

namespace klock {

std::string jobs_json(const std::vector<JobStatus>& jobs) {
  Json all = Json::array();
  for (const JobStatus& job : jobs) {
    Json runs = Json::array();
    for (const JobRun& run : job.runs) {
      runs.push_back({{"start", utc_time(run.start_ms)},
                      {"host", run.host},
                      {"user", run.user},
                      {"held_ms", ms_or_null(run.held)},
                      {"succeeded", run.succeeded},
                      {"result", run.result},
                      {"output", text_or_null(run.output)}});
      if (!run.output_file.empty()) runs.back()["output_file"] = run.output_file;
    }
    all.push_back(
        {{"name", job.name},
         {"state", job_state_name(job.state)},
         {"expect_ms", ms_or_null(job.expect)},
         {"last_success", job.last_success_ms ? Json(utc_time(*job.last_success_ms)) : Json(nullptr)},
         {"paused", job.pause ? pause_json(*job.pause) : Json(nullptr)},
         {"runs", std::move(runs)},
         {"batch", batch_json(job.batch ? &*job.batch : nullptr)}});
    if (!job.user.empty()) all.back()["user"] = job.user;
  }
  return indented(all);
}

std::string jobs_prometheus(const std::vector<JobStatus>& jobs, const std::string& store) {
  // Two names may give the same label, and a duplicate series makes the whole scrape fail.
  std::map<std::string, JobStatus> labelled;
  for (const JobStatus& job : jobs) {
    const std::string labels = "{store=\"" + label_value(store) + "\",name=\"" + label_value(job.name) +
                               (job.user.empty() ? "" : "\",user=\"" + label_value(job.user)) + "\"} ";
    JobStatus& shown = labelled.try_emplace(labels, job).first->second;
    const bool has_failed = shown.has_failure() || job.has_failure();
    if (job.state == JobState::late) shown = job;
    shown.has_failed = has_failed;
  }
  std::string text;
  const auto gauge = [&](const char* name, const char* help,
                         const std::function<std::string(const JobStatus&)>& value_of) {
    text += metric_header(name, help, "gauge");
    for (const auto& [labels, job] : labelled)
      if (const std::string value = value_of(job); !value.empty())
        text.append(name).append(labels).append(value) += '\n';
  };
  gauge("klock_job_last_success_timestamp_seconds", "When the job last succeeded; 0 if it never has.",
        [](const JobStatus& job) {
          return metric_seconds(static_cast<std::uint64_t>(job.last_success_ms.value_or(0)));
        });
  gauge("klock_job_last_duration_seconds", "How long the last run held its lock.", [](const JobStatus& job) {
    const auto held = job.runs.empty() ? std::nullopt : job.runs.front().held;
    return held ? metric_seconds(static_cast<std::uint64_t>(held->count())) : "";
  });
  gauge("klock_job_late", "1 if the job has had no success within its --expect.",
        [](const JobStatus& job) { return job.state == JobState::late ? "1" : "0"; });
  gauge("klock_job_failed", "1 if the job's last result is a failure, or its batch has a failed item.",
        [](const JobStatus& job) { return job.has_failed ? "1" : "0"; });
  gauge("klock_job_paused", "1 if the job is paused.",
        [](const JobStatus& job) { return job.pause ? "1" : "0"; });
  const auto batch_gauge = [&](const char* name, const char* help,
                               std::size_t (*count_of)(const BatchStatus&)) {
    gauge(name, help, [&](const JobStatus& job) {
      return job.batch && job.batch->has_running_report() ? std::to_string(count_of(*job.batch)) : "";
    });
  };
  batch_gauge("klock_batch_items", "The number of items of the running batch.",
              [](const BatchStatus& batch) { return batch.counts->items; });
  batch_gauge("klock_batch_items_done", "How many of those items are done.",
              [](const BatchStatus& batch) { return batch.counts->done; });
  batch_gauge("klock_batch_items_failed", "How many items have failed, and are not done yet.",
              [](const BatchStatus& batch) { return batch.failed; });
  return text;
}

}  // namespace klock
