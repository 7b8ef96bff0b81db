// SPDX-License-Identifier: MIT
#include "app/jobs/idle_wait.hpp"

#include "app/jobs/job_lookup.hpp"
#include "app/jobs/user_jobs.hpp"
#include "app/lookup/flock_state.hpp"
#include "app/nesting/self_deadlock.hpp"
#include "app/wait/waiting.hpp"
#include "flock/file_name.hpp"
#include "util/backoff.hpp"
#include "util/exit_status.hpp"

#include <algorithm>
#include <map>

namespace klock {
namespace {

struct Activity {
  std::map<std::string, LockState> held;  // a held lock for each job that is not idle, by the job's name
  std::vector<std::string> resumed;       // the jobs whose pause is over

  void add(const std::string& job, LockState state) {
    if (state.occupancy == Occupancy::held) held.emplace(job, std::move(state));
  }
};

// Finds the runs whose locks have other names than their jobs.
Status add_runs(const Context& context, const std::vector<LockName>& jobs, Activity& activity) {
  KLOCK_TRY(rows, read_jobs_of_users(context, {jobs.size() == 1 ? literal_pattern(jobs.front().name) : ""}));
  for (const JobStatus& row : rows) {
    const std::string& name = row.lock.name;
    if (activity.held.contains(name) ||
        std::ranges::count(jobs, lock_to_pause(context, row.lock, !row.user.empty()).key, &LockName::key) ==
            0)
      continue;
    if (row.current) {
      KLOCK_TRY(state, context.store->inspect({name, row.current->key}, context.deadline(), {}));
      // Even if that run has just ended, the job may have others.
      activity.held.emplace(name, std::move(state));
    } else if (row.is_pool) {
      KLOCK_TRY(items, context.store->list(literal_pattern(name) + ":*", context.deadline(), {}));
      for (LockState& item : items) activity.add(name, std::move(item));
    }
  }
  return {};
}

Result<Activity> poll_activity(const Context& context, const std::vector<LockName>& jobs) {
  Activity activity;
  KLOCK_TRY(states, context.store->inspect_each(jobs, context.deadline(), {}));
  for (std::size_t i = 0; i < jobs.size(); ++i) {
    if (!states[i].pause) activity.resumed.push_back(jobs[i].name);
    activity.add(jobs[i].name, std::move(states[i]));
  }
  if (activity.held.size() < jobs.size()) KLOCK_CHECK(add_runs(context, jobs, activity));
  // A file may be locked without a hold in the store. That is costly to find out, and so comes last.
  for (LockName job : jobs) {
    job.file = flock_path(job.name).value_or("");
    if (job.file.empty() || !activity.held.empty()) continue;
    KLOCK_TRY(state, inspect_lock(*context.store, job, context.deadline(), {}));
    activity.add(job.name, std::move(state));
  }
  return activity;
}

int report_activity(const Context& context, const Activity& activity) {
  for (const auto& [name, state] : activity.held)
    context.tell(shown_job_name(name), busy_text(to_busy(state)),
                 "wait longer, or run: " +
                     context.command("force-release", arguments_for_lock(context, name, state.lock.key)));
  for (const std::string& name : activity.resumed)
    context.tell(shown_job_name(name), "its pause has ended during the wait", "pause it again");
  return activity.held.empty() && activity.resumed.empty() ? k_exit_ok : k_exit_busy;
}

}  // namespace

Result<int> await_idle_jobs(const Context& context, const std::vector<LockName>& jobs, Duration time) {
  const Instant limit = BootClock::now() + time;
  const KeptConnection connection(*context.store);
  SelfDeadlockCheck own(SelfDeadlockCheck::Purpose::wait, {});
  for (Backoff pauses(Milliseconds(20), Milliseconds(500));;) {
    const auto activity = poll_activity(context, jobs);
    const Instant now = BootClock::now();
    if (activity) {
      if (activity->held.empty() || now >= limit) return report_activity(context, *activity);
      for (const auto& [name, state] : activity->held)
        if (own.is_in_the_way(context, state))
          return own.report(context, shown_job_name(name), true, k_exit_busy).value_or(k_exit_busy);
    } else if (now >= limit || !is_transient(activity.error().kind)) {
      return Unexpected(activity.error());
    }
    const Instant earliest = connection.rest(context.deadline(), {});
    sleep_until(std::min(std::max(now + pauses.next(), earliest), limit), {});
  }
}

}  // namespace klock
