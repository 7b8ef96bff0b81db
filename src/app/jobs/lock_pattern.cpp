// SPDX-License-Identifier: MIT
#include "app/jobs/lock_pattern.hpp"

#include "app/jobs/job_lookup.hpp"
#include "app/jobs/user_jobs.hpp"
#include "app/lookup/flock_state.hpp"
#include "util/text/url_secrets.hpp"

#include <set>

namespace klock {

Result<std::vector<LockState>> list_matching(const Context& context, const std::string& pattern,
                                             Interrupt interrupt) {
  const KeptConnection connection(*context.store);
  KLOCK_TRY(states, context.store->list(pattern, context.deadline(), interrupt));
  if (const auto of_files = file_pattern_for(pattern)) {
    KLOCK_TRY(files, context.store->list(*of_files, context.deadline(), interrupt));
    for (LockState& file : files) states.push_back(std::move(file));
  }
  return states;
}

Result<bool> is_pattern(const Context& context, const std::string& name,
                        const std::optional<std::string>& key) {
  if (key || !has_wildcard(name) || has_url_secret(name)) return false;
  const auto job = job_named(context, name, {});
  if (!job && job.error().kind != ErrorKind::usage) KLOCK_CHECK(job);
  return !job || !job->has_run;
}

Result<std::vector<LockState>> locks_of_pattern(const Context& context, const std::string& pattern,
                                                bool with_idle_jobs, Interrupt interrupt) {
  auto listed = list_matching(context, pattern, interrupt);
  if (!listed && listed.error().kind == ErrorKind::refused && pattern.find('*') == pattern.npos)
    return std::vector<LockState>();
  KLOCK_TRY(states, std::move(listed));
  auto jobs = read_jobs_of_users(context, {pattern});
  if (!jobs && jobs.error().kind == ErrorKind::refused) return states;
  KLOCK_CHECK(jobs);
  std::set<std::string> keys;
  for (const LockState& state : states) keys.insert(state.lock.key);
  std::vector<LockName> locks;
  for (const JobStatus& job : *jobs) {
    const std::string key = job.current ? job.current->key : job.lock.key;
    if ((job.current || with_idle_jobs) && keys.insert(key).second)
      locks.push_back({plain_name(context.settings.prefix.value, key).value_or(job.lock.name), key});
  }
  for (const LockName& lock : locks) {
    KLOCK_TRY(state, context.store->inspect(lock, context.deadline(), interrupt));
    states.push_back(std::move(state));
  }
  return states;
}

}  // namespace klock
