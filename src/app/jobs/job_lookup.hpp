// SPDX-License-Identifier: MIT
// Reads jobs from the store, and finds the job that a typed name means. Each request has --store-timeout.
// Errors: the store's.
#pragma once

#include "app/context.hpp"
#include "jobs/job_record.hpp"
#include "jobs/job_status.hpp"

namespace klock {

// The name of a job as people know it: for a job of `klock flock`, the path.
std::string shown_job_name(const std::string& name);

// Accepts the jobs whose stored name, or whose path, matches one of `patterns`; without a pattern, all jobs.
JobFilter jobs_matcher(const std::vector<std::string>& patterns);

// The jobs whose stored names are wanted, in no order.
Result<std::vector<JobStatus>> read_jobs(const Context& context, const JobFilter& is_wanted);
// The job that has the name of `lock`, which is free; see job_named() for `key`. nullopt if there is no
// record, or if the store does not tell. JobStatus::current is set only for a run under another lock.
std::optional<JobStatus> job_of_free_lock(const Context& context, const LockName& lock,
                                          const std::optional<std::string>& key);

// The records of jobs, among which is that of `name` if it has one; all records if `name` is empty. A user
// who may not read them gets none.
Result<StoredJobs> read_records(const Context& context, const std::string& name, Interrupt interrupt = {});
// Whether read_records() shows that a run of the job `name` has started.
Result<bool> has_run(const Context& context, const std::string& name);

// The arguments, quoted for a shell, by which `status` and `force-release` find the lock `key` of a run of
// the job `name`. See lock_arguments() for `options`.
std::string arguments_for_lock(const Context& context, const std::string& name, const std::string& key,
                               const std::string& options = {});

struct NamedJob {
  LockName lock;  // with the key that the job has last used
  bool has_run = false;
  bool has_other_key = false;  // --key names another lock than that of the job that has run
};

// A path means the job of `klock flock`, unless `run` has used that path as a name. A user who may not read
// the records gets the lock as it is typed. Errors: also usage.
Result<NamedJob> job_named(const Context& context, const std::string& name,
                           const std::optional<std::string>& key);

// How long `pause`, which is that of `lock`, still lasts; nullopt if the store does not tell.
std::optional<Milliseconds> rest_of_pause(const Context& context, const LockName& lock, const Pause& pause);

// Whether records and pauses are kept in the user's home directory, which several hosts may share.
bool is_default_store(const Context& context);

}  // namespace klock
