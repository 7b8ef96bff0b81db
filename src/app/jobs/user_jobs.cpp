// SPDX-License-Identifier: MIT
#include "app/jobs/user_jobs.hpp"

#include "app/jobs/job_lookup.hpp"
#include "app/lookup/flock_state.hpp"

#include <algorithm>

namespace klock {

JobFilter jobs_named(const Context& context, const std::vector<std::string>& typed) {
  const std::string& prefix = context.settings.prefix.value;
  std::set<std::string> names;
  if (is_default_store(context))
    for (const std::string& name : typed) {
      if (const auto lock = lock_to_inspect(prefix, name, {})) names.insert(lock->name);
      if (const auto file = file_lock_for(prefix, name)) names.insert(file->name);
    }
  return [names](const std::string& name) { return names.contains(name); };
}

void arrange_jobs(std::vector<JobStatus>& jobs) {
  std::set<std::string> of_others;
  for (const JobStatus& job : jobs)
    if (!job.user.empty()) of_others.insert(job.name);
  std::erase_if(jobs, [&](const JobStatus& job) {
    return job.user.empty() && job.pause && !job.first_start_ms && of_others.contains(job.name);
  });
  std::ranges::sort(jobs, {}, [](const JobStatus& job) {
    return std::tuple(job.name.starts_with('/'), std::string_view(job.name), std::string_view(job.user));
  });
}

Result<std::vector<JobStatus>> read_jobs_of_users(const Context& context,
                                                  const std::vector<std::string>& patterns) {
  const UserContexts users(context, jobs_matcher(patterns));
  std::vector<JobStatus> all;
  for (const Context* user : users.all()) {
    KLOCK_TRY(jobs, read_jobs(*user, jobs_matcher(patterns)));
    std::ranges::move(jobs, std::back_inserter(all));
  }
  arrange_jobs(all);
  return all;
}

LockName lock_to_pause(const Context& context, const JobStatus& job) {
  return job.user.empty() ? job.lock : LockName{job.lock.name, context.settings.prefix.value + job.lock.name};
}

}  // namespace klock
