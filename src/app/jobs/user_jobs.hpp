// SPDX-License-Identifier: MIT
// Reads the jobs of all users that the caller may see (app/users). Errors: the store's.
#pragma once

#include "app/users/user_contexts.hpp"
#include "jobs/job_status.hpp"

namespace klock {

// Accepts the stored names that job_named() can take one of the `typed` names for.
JobFilter jobs_named(const Context& context, const std::vector<std::string>& typed);

// Sorts the rows of several users. Drops a row of root that is only there for the pause of another user's
// job.
void arrange_jobs(std::vector<JobStatus>& jobs);

// Like read_jobs(), for all users.
Result<std::vector<JobStatus>> read_jobs_of_users(const Context& context,
                                                  const std::vector<std::string>& patterns);

// The lock by which the caller pauses `job`. Another user could put any key into a record, so such a job is
// paused by its name.
LockName lock_to_pause(const Context& context, const JobStatus& job);

}  // namespace klock
