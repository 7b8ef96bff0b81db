// SPDX-License-Identifier: MIT
// Reads the jobs of all users that the caller may see (app/users). Errors: the store's.
#pragma once

#include "app/users/user_contexts.hpp"
#include "jobs/job_status.hpp"

namespace klock {

// Accepts the stored names that job_named() can take one of the `typed` names for.
JobFilter jobs_named(const Context& context, const std::vector<std::string>& typed);

// The rows that `read` gives for each of `users`, sorted by name. Leaves out a row of root that is only there
// for the pause of another user's job.
using JobReader = std::function<Result<std::vector<JobStatus>>(const Context& user)>;
Result<std::vector<JobStatus>> collect_jobs(const UserContexts& users, const JobReader& read);

// Like read_jobs(), for all users.
Result<std::vector<JobStatus>> read_jobs_of_users(const Context& context,
                                                  const std::vector<std::string>& patterns);

// The lock by which the caller pauses a job that has the lock `recorded`. Another user could put any key into
// a record, so such a job is paused by its name.
LockName lock_to_pause(const Context& context, const LockName& recorded, bool is_of_other_user);

}  // namespace klock
