// SPDX-License-Identifier: MIT
#include "store/redis/client/job_records.hpp"

#include "jobs/job_record.hpp"
#include "store/redis/schema/record.hpp"
#include "store/redis/schema/scripts.hpp"

namespace klock::redis {

Io<StoredJobs> JobRecords::read(std::string_view name) const {
  Pipeline out;
  out.add({"TIME"});
  if (name == k_all)
    out.add({"HGETALL", key});
  else
    out.add({"HGET", key, name});
  KLOCK_TRY(replies, client.commands(out, deadline, interrupt));
  Reply& found = replies[1];
  if (found.is_error() && found.text.starts_with("WRONGTYPE"))
    return fault(Cause::final, ErrorKind::refused,
                 "the key " + key + " is damaged, or in use for something else",
                 "klock keeps the records of jobs there: delete or rename that key");
  if (found.is_error()) return Unexpected<Fault>(fault_of(found.text));
  StoredJobs jobs{replies[0].is_error() ? wall_ms() : milliseconds_of(replies[0])};
  if (found.type == Reply::Type::string) jobs.records.emplace(name, std::move(found.text));
  for (std::size_t i = 0; i + 1 < found.items.size(); i += 2)
    jobs.records.emplace(std::move(found.items[i].text), std::move(found.items[i + 1].text));
  jobs.records.erase("");  // the count of new records
  return jobs;
}

void JobRecords::tidy(std::string_view name) const {
  if (name.empty()) return;
  const std::vector<JobChange> changes = tidy_jobs(read(name).value_or(StoredJobs{}));
  if (!changes.empty()) static_cast<void>(change(changes, {}));
}

Io<void> JobRecords::change(const std::vector<JobChange>& changes, const std::string& lines) const {
  if (tries_scripts) {
    const std::string life = std::to_string(k_job_life.count());
    std::vector<std::string_view> words;
    for (const JobChange& one : changes) words.insert(words.end(), {one.name, one.before, one.after});
    const scripts::ChangeJobs arguments{.life = life, .lines = lines, .changes = words};
    auto done = client.call(script_call(arguments, {key}), deadline, interrupt);
    if (done) return {};
    if (!client.no_scripts()) return Unexpected<Fault>(std::move(done).error());
  }
  return change_without_scripts(changes, lines);
}

Io<void> JobRecords::change_without_scripts(const std::vector<JobChange>& changes,
                                            const std::string& lines) const {
  Pipeline reads;
  for (const JobChange& one : changes) reads.add({"HGET", key, one.name});
  const auto act = [&](const std::vector<Reply>& records) {
    Pipeline out;
    for (std::size_t i = 0; i < changes.size(); ++i) {
      const auto& [name, before, after] = changes[i];
      if (records[i].is_error() || !records[i].text.starts_with(before)) continue;
      if (const std::string record = after + records[i].text.substr(before.size()) + lines; record.empty())
        out.add({"HDEL", key, name});
      else
        out.add({"HSET", key, name, record});
    }
    if (out.count() > 0) out.add({"PEXPIRE", key, std::to_string(k_job_life.count())});
    return out;
  };
  KLOCK_CHECK(client.transact({key}, reads, act, false, deadline, interrupt));
  return {};
}

std::string job_argument(EventKind kind, const Claim& claim, const HoldEnd& end) {
  if (!claim.job) return {};
  Event event = event_of(kind, claim);
  event.reason = end.reason;
  event.found_done = end.found_done;
  return claim.job->name + '\t' + job_line_tail(event);
}

}  // namespace klock::redis
