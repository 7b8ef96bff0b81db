// SPDX-License-Identifier: MIT
#include "app/jobs/job_lookup.hpp"

#include "app/lookup/flock_state.hpp"
#include "flock/file_name.hpp"
#include "lease/jobs/job_record.hpp"

#include <algorithm>

namespace klock {
namespace {

// A store that does not log by itself gets the end of a run a moment after the release.
constexpr Duration k_time_to_record = Milliseconds(250);
constexpr Duration k_time_to_append = std::chrono::seconds(1);

std::string shown_job_name(const std::string& name) {
  return flock_path(name).value_or(name);
}

// The record of a pool has the key of an item, and that of a job with --key has that key.
LockName lock_of_job(const Context& context, const std::string& name, const JobRecord& record) {
  const std::string usual = context.settings.prefix.value + name;
  return {name, record.key.empty() || record.key.starts_with(usual + ':') ? usual : record.key};
}

Result<StoredJobs> stored_jobs(const Context& context, const std::string& name) {
  return context.store->facets().jobs->read_jobs(name, store_deadline(context.settings), {});
}

using JobRecords = std::map<std::string, JobRecord>;

// By key. A lock that this user may not read is left out, and must not hide the others.
Result<std::map<std::string, LockState>> states_of_jobs(const Context& context, const JobRecords& records) {
  std::vector<LockName> locks;
  std::set<std::string> keys;
  for (const auto& [name, record] : records) {
    if (LockName own = lock_of_job(context, name, record); keys.insert(own.key).second)
      locks.push_back(std::move(own));
    for (const JobRun& run : record.open)
      if (keys.insert(run.key).second) locks.push_back({name, run.key});
  }
  std::map<std::string, LockState> states;
  if (locks.empty()) return states;
  auto all = context.store->inspect_each(locks, store_deadline(context.settings), {});
  if (!all && all.error().kind != ErrorKind::refused) KLOCK_CHECK(all);
  for (std::size_t i = 0; i < locks.size(); ++i) {
    auto state =
        all ? std::move(all->at(i)) : context.store->inspect(locks[i], store_deadline(context.settings), {});
    if (!state && state.error().kind != ErrorKind::refused) KLOCK_CHECK(state);
    if (state) states.emplace(locks[i].key, *std::move(state));
  }
  return states;
}

// The ids of the open runs whose holds are known to have ended.
std::set<std::string> runs_without_hold(const JobRecords& records,
                                        const std::map<std::string, LockState>& states) {
  std::set<std::string> ids;
  for (const auto& [name, record] : records)
    for (const JobRun& run : record.open) {
      const auto is_its = [&](const Holder& holder) { return holder.id == run.id && !holder.cooldown; };
      if (const auto state = states.find(run.key);
          state != states.end() && std::ranges::none_of(state->second.holders, is_its))
        ids.insert(run.id);
    }
  return ids;
}

// A run may end between the reading of its record and that of its lock. So it counts as dead only if a second
// reading of the record still lacks its end.
Result<std::vector<JobStatus>> judge_jobs(const Context& context, const std::string& only,
                                          const std::function<bool(const std::string&)>& is_wanted) {
  const KeptConnection connection(*context.store);
  std::int64_t now_ms = 0;
  JobRecords records;
  const auto read = [&]() -> Status {
    KLOCK_TRY(stored, stored_jobs(context, only));
    now_ms = stored.now_ms;
    for (const auto& [name, text] : tidied(std::move(stored)).records)
      if (is_wanted(name)) records[name] = parse_job(text);
    return {};
  };
  KLOCK_CHECK(read());
  KLOCK_TRY(states, states_of_jobs(context, records));
  const std::set<std::string> dead = runs_without_hold(records, states);
  if (!dead.empty()) {
    sleep_until(BootClock::now() + k_time_to_record, {});
    KLOCK_CHECK(read());
  }
  std::vector<JobStatus> jobs;
  for (const auto& [name, record] : records) {
    const std::optional<Pause>& pause = states[lock_of_job(context, name, record).key].pause;
    if (!record.first_start_ms && !record.is_damaged && !pause) continue;
    jobs.emplace_back(job_status(record, dead, pause, now_ms)).name = shown_job_name(name);
  }
  return jobs;
}

}  // namespace

Result<std::vector<JobStatus>> read_jobs(const Context& context, const std::vector<std::string>& patterns) {
  std::vector<std::string> all = patterns;
  for (const std::string& pattern : patterns)
    if (auto of_files = file_pattern_for(pattern)) all.push_back(*std::move(of_files));
  const auto is_wanted = [&](const std::string& name) {
    return all.empty() || std::ranges::any_of(all, [&](const std::string& pattern) {
             return name == pattern || matches(name, pattern) || matches(shown_job_name(name), pattern);
           });
  };
  KLOCK_TRY(jobs, judge_jobs(context, {}, is_wanted));
  std::ranges::sort(jobs, {}, [](const JobStatus& job) {
    return std::pair(job.name.starts_with('/'), std::string_view(job.name));
  });
  return jobs;
}

Result<std::optional<JobStatus>> read_job(const Context& context, const LockName& lock) {
  KLOCK_TRY(jobs, judge_jobs(context, lock.name, [](const std::string&) { return true; }));
  if (jobs.empty()) return std::nullopt;
  return std::move(jobs.front());
}

Result<NamedJob> job_named(const Context& context, const std::string& name,
                           const std::optional<std::string>& key) {
  const std::string& prefix = context.settings.prefix.value;
  KLOCK_TRY(typed, lock_to_inspect(prefix, name, key));
  std::vector<LockName> candidates{typed};
  if (auto file = key ? std::nullopt : file_lock_for(prefix, name)) candidates.push_back(*std::move(file));
  for (LockName& lock : candidates) {
    const auto stored = stored_jobs(context, lock.name);
    if (!stored && is_transient(stored.error().kind)) KLOCK_CHECK(stored);
    if (!stored || stored->records.empty()) continue;
    const JobRecord record = parse_job(stored->records.begin()->second);
    if (!key) lock.key = lock_of_job(context, lock.name, record).key;
    return NamedJob{std::move(lock), record.first_start_ms.has_value()};
  }
  return NamedJob{file_pattern_for(name) || name.starts_with("../") ? candidates.back() : candidates.front()};
}

void add_to_job(const Context& context, const std::vector<Event>& events) {
  JobStore* const store = context.store->facets().jobs;
  std::string lines;
  for (const Event& event : events) lines += job_line(event);
  if (store == nullptr || lines.empty()) return;
  const Instant deadline = std::min(store_deadline(context.settings), BootClock::now() + k_time_to_append);
  static_cast<void>(store->append_to_job(events.front().job->name, lines, deadline));
}

}  // namespace klock
