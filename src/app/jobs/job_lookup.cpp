// SPDX-License-Identifier: MIT
#include "app/jobs/job_lookup.hpp"

#include "app/lookup/flock_state.hpp"
#include "app/users/user_contexts.hpp"
#include "flock/file_name.hpp"
#include "holder/identity.hpp"
#include "jobs/mark_kinds.hpp"

#include <algorithm>

namespace klock {
namespace {

// How long after its release the end of a run with JobRef::ends_late may take to appear. A reader waits that
// long before it reports such a run as dead.
constexpr Duration k_time_to_record = Milliseconds(250);

// The record of a pool has the key of an item, and that of a job with --key has that key.
LockName lock_of_job(const Context& context, const std::string& name, const JobRecord& record) {
  const std::string usual = context.settings.prefix.value + name;
  return {name, record.key.empty() || record.key.starts_with(usual + ':') ? usual : record.key};
}

Result<StoredJobs> stored_jobs(const Context& context, const std::string& name) {
  return context.store->facets().jobs->read_jobs(name, context.deadline(), {});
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
  auto all = context.store->inspect_each(locks, context.deadline(), {});
  if (!all && all.error().kind != ErrorKind::refused) KLOCK_CHECK(all);
  for (std::size_t i = 0; i < locks.size(); ++i) {
    auto state = all ? std::move(all->at(i)) : context.store->inspect(locks[i], context.deadline(), {});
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
      const auto is_its = [&](const Holder& holder) { return holder.id == run.hold && !holder.cooldown; };
      if (const auto state = states.find(run.key);
          state != states.end() && std::ranges::none_of(state->second.holders, is_its))
        ids.insert(run.id);
    }
  return ids;
}

std::vector<JobStatus> rows_of_jobs(const Context& context, JobRecords records,
                                    const std::map<std::string, LockState>& states,
                                    const std::set<std::string>& dead, std::int64_t now_ms) {
  const std::string host = is_default_store(context) ? describe_self({}, {}).host : "";
  std::vector<JobStatus> jobs;
  for (auto& [name, record] : records) {
    const LockName lock = lock_of_job(context, name, record);
    const auto state = states.find(lock.key);
    const auto pause = state == states.end() ? std::nullopt : state->second.pause;
    if (!record.first_start_ms && !record.is_damaged && !pause) continue;
    // We cannot see the holds of a host that only shares our home directory.
    if (!host.empty())
      std::erase_if(record.open,
                    [&](const JobRun& run) { return run.host != host && dead.contains(run.id); });
    JobStatus& job = jobs.emplace_back(job_status(record, dead, pause, now_ms));
    job.name = shown_job_name(name);
    job.user = user_of(context);
    job.lock = lock;
    if (state != states.end()) job.holders = state->second.holders;
    const auto has_item_key = [&](const JobRun& run) { return run.key.starts_with(lock.key + ':'); };
    job.is_pool = !record.key.empty() && std::ranges::any_of(job.runs, has_item_key);
  }
  return jobs;
}

// A run may end between the reading of its record and that of its lock. So it counts as dead only if a second
// reading of the record still lacks its end. An end that comes after the release gets some time, if it would
// be the last result.
Result<std::vector<JobStatus>> judge_jobs(const Context& context, const std::string& only,
                                          const JobFilter& is_wanted) {
  const KeptConnection connection(*context.store);
  KLOCK_TRY(stored, stored_jobs(context, only));
  std::int64_t now_ms = stored.now_ms;
  JobRecords records;
  for (const auto& [name, text] : tidied(std::move(stored)).records)
    if (is_wanted(name)) records[name] = parse_job(text);
  KLOCK_TRY(states, states_of_jobs(context, records));
  const std::set<std::string> dead = runs_without_hold(records, states);
  if (!dead.empty()) {
    const auto may_yet_end = [&](const JobStatus& job) {
      if (!job.has_failed) return false;
      const JobRun& run = job.runs.front();
      return run.ends_late && dead.contains(run.id) &&
             (run.hold != run.id ||
              context.store->facets().jobs->may_be_releasing(run.key, now_ms, context.deadline()));
    };
    if (std::ranges::any_of(rows_of_jobs(context, records, states, dead, now_ms), may_yet_end))
      sleep_until(BootClock::now() + k_time_to_record, {});
    KLOCK_TRY(again, stored_jobs(context, only));
    now_ms = again.now_ms;
    for (auto& [name, record] : records)
      if (!record.open.empty() && again.records.contains(name)) record = parse_job(again.records[name]);
  }
  return rows_of_jobs(context, std::move(records), states, dead, now_ms);
}

JobFilter job_matcher(const std::string& pattern) {
  return [pattern, of_files = file_pattern_for(pattern)](const std::string& name) {
    return matches(name, pattern) || matches(shown_job_name(name), pattern) ||
           (of_files && matches(name, *of_files));
  };
}

}  // namespace

std::string shown_job_name(const std::string& name) {
  return flock_path(name).value_or(name);
}

JobFilter jobs_matcher(const std::vector<std::string>& patterns) {
  std::vector<JobFilter> matchers(patterns.size());
  std::ranges::transform(patterns, matchers.begin(), job_matcher);
  return [matchers](const std::string& name) {
    return matchers.empty() || std::ranges::any_of(matchers, [&](const auto& fits) { return fits(name); });
  };
}

Result<std::vector<JobStatus>> read_jobs(const Context& context, const JobFilter& is_wanted) {
  return judge_jobs(context, {}, is_wanted);
}

std::optional<JobStatus> job_of_free_lock(const Context& context, const LockName& lock,
                                          const std::optional<std::string>& key) {
  const auto named = job_named(context, lock.as_typed(), key);
  if (!named) return std::nullopt;
  auto jobs = judge_jobs(context, named->lock.name, [](const std::string&) { return true; });
  if (!jobs || jobs->empty()) return std::nullopt;
  JobStatus& job = jobs->front();
  if (job.current && job.current->key == lock.key) job.current.reset();
  return std::move(job);
}

// A reader of Redis may have the right to read all records, but not a single one.
Result<StoredJobs> read_records(const Context& context, const std::string& name, Interrupt interrupt) {
  auto stored = context.store->facets().jobs->read_jobs(name, context.deadline(), interrupt);
  if (stored || stored.error().kind != ErrorKind::refused) return stored;
  return name.empty() ? StoredJobs() : read_records(context, {}, interrupt);
}

Result<bool> has_run(const Context& context, const std::string& name) {
  KLOCK_TRY(stored, read_records(context, name));
  return parse_job(stored.records[name]).first_start_ms.has_value();
}

std::string arguments_for_lock(const Context& context, const std::string& name, const std::string& key,
                               const std::string& options) {
  const auto plain = plain_name(context.settings.prefix.value, key);
  return plain ? lock_arguments(shown_job_name(*plain), {}, options) : lock_arguments(name, key, options);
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
    const std::string recorded = lock_of_job(context, lock.name, record).key;
    if (!key) lock.key = recorded;
    return NamedJob{lock, record.first_start_ms.has_value(), record.first_start_ms && lock.key != recorded};
  }
  return NamedJob{file_pattern_for(name) || name.starts_with("../") ? candidates.back() : candidates.front()};
}

// A mark has its time by the store's clock, but Pause::until_wall_ms may be by the clock of any host.
std::optional<Milliseconds> rest_of_pause(const Context& context, const LockName& lock, const Pause& pause) {
  if (pause.expires_in) return pause.expires_in;
  if (MarkStore* const marks = context.store->facets().marks)
    if (const auto mark = read_pause(*marks, lock, context.deadline()))
      return *mark ? (*mark)->expires_in : Milliseconds();
  return pause.until_wall_ms > 0 ? std::optional(Milliseconds(pause.until_wall_ms - wall_ms()))
                                 : std::nullopt;
}

bool is_default_store(const Context& context) {
  const auto* const local = std::get_if<LocalUrl>(&context.settings.url);
  return local != nullptr && local->directory.empty();
}

}  // namespace klock
