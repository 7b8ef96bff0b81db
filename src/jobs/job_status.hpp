// SPDX-License-Identifier: MIT
// What `klock jobs` shows of a job: its record, judged beside the present state of its locks. Pure.
#pragma once

#include "jobs/batch_status.hpp"
#include "jobs/job_record.hpp"

#include <set>

namespace klock {

// The first that applies counts.
enum class JobState { paused, damaged, late, running, failed, ok, is_new };
std::string_view job_state_name(JobState state);

struct JobStatus {
  std::string name;       // for a job of `klock flock`, the path
  std::string user = {};  // empty, unless the job is that of another user of the default store
  JobState state = JobState::ok;
  std::int64_t now_ms = 0;  // by the store's clock, like the other times
  std::optional<Milliseconds> expect = {};
  std::optional<std::int64_t> first_start_ms = {}, last_success_ms = {};
  bool ends_with_success = false;  // no run has started or ended since the last success
  std::optional<Pause> pause = {};
  std::vector<JobRun> runs = {};       // the last results, the newest first
  std::optional<JobRun> current = {};  // the oldest run that is under way
  bool has_failed = false;             // the last result is a failure, and no skip or dismissal has followed
  LockName lock = {};                  // its name is that of the record, and its pause is that of the job
  std::vector<std::string> open_ids = {};  // of the runs that are under way, and of their holds
  bool is_pool = false;
  bool is_batch = false;                  // see JobRecord
  std::vector<Holder> holders = {};       // of `lock`
  std::optional<BatchStatus> batch = {};  // only app/reports sets it

  // Whether `jobs --failed` shows the job.
  bool has_failure() const { return has_failed || (batch && batch->failed > 0); }
};

// `dead` has the ids of the open runs whose holds have ended. Those runs have failed.
JobStatus job_status(const JobRecord& record, const std::set<std::string>& dead, std::optional<Pause> pause,
                     std::int64_t now_ms);

}  // namespace klock
