// SPDX-License-Identifier: MIT
// Reads jobs from the store, and finds the job that a typed name means. Each request has --store-timeout.
// Errors: the store's.
#pragma once

#include "app/context.hpp"
#include "lease/jobs/job_status.hpp"

namespace klock {

// The jobs whose name or path matches one of `patterns`, or all jobs, sorted by name.
Result<std::vector<JobStatus>> read_jobs(const Context& context, const std::vector<std::string>& patterns);
// The job of this lock; nullopt if it has no record.
Result<std::optional<JobStatus>> read_job(const Context& context, const LockName& lock);

struct NamedJob {
  LockName lock;  // with the key that the job has last used
  bool has_run = false;
};

// A path means the job of `klock flock`, unless `run` has used that path as a name. A user who may not read
// the records gets the lock as it is typed. Errors: also usage.
Result<NamedJob> job_named(const Context& context, const std::string& name,
                           const std::optional<std::string>& key);

// Appends events that the store has not logged to the record of their job. One attempt of at most a second,
// whose failure is ignored.
void add_to_job(const Context& context, const std::vector<Event>& events);

}  // namespace klock
