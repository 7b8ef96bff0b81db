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

Result<std::vector<JobStatus>> collect_jobs(const UserContexts& users, const JobReader& read) {
  std::vector<JobStatus> jobs;
  for (const Context* user : users.all()) {
    KLOCK_TRY(some, read(*user));
    std::ranges::move(some, std::back_inserter(jobs));
  }
  std::set<std::string> of_others;
  for (const JobStatus& job : jobs)
    if (!job.user.empty()) of_others.insert(job.name);
  std::erase_if(jobs, [&](const JobStatus& job) {
    return job.user.empty() && job.pause && !job.first_start_ms && of_others.contains(job.name);
  });
  std::ranges::sort(jobs, {}, [](const JobStatus& job) {
    return std::tuple(job.name.starts_with('/'), std::string_view(job.name), std::string_view(job.user));
  });
  return jobs;
}

Result<std::vector<JobStatus>> read_jobs_of_users(const Context& context,
                                                  const std::vector<std::string>& patterns) {
  const JobFilter is_wanted = jobs_matcher(patterns);
  return collect_jobs(UserContexts(context, is_wanted),
                      [&](const Context& user) { return read_jobs(user, is_wanted); });
}

LockName lock_to_pause(const Context& context, const LockName& recorded, bool is_of_other_user) {
  return is_of_other_user ? LockName{recorded.name, context.settings.prefix.value + recorded.name} : recorded;
}

}  // namespace klock
