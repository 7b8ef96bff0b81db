// SPDX-License-Identifier: MIT
#include "store/postgres/sql/jobs.hpp"

#include "jobs/job_record.hpp"
#include "store/postgres/sql/marks.hpp"
#include "store/postgres/sql/schema.hpp"

#include <algorithm>

namespace klock::postgres {
namespace {

std::string jobs_of_prefix(Values& values, const std::string& prefix) {
  return values("%jobs:" + stored_key(prefix));
}

Result<StoredJobs> select_jobs(Database& database, Values& values, const std::string& condition,
                               Limits limits) {
  const std::string sql =
      "SELECT key, data FROM klock.marks WHERE " + condition + " AND expires_us > " + now_us_subquery();
  KLOCK_TRY(snapshot, database.read(values.in(sql), limits, Answer::large));
  StoredJobs jobs{std::chrono::floor<Milliseconds>(snapshot.now).count()};
  for (Row& row : snapshot.rows) jobs.records.emplace(job_text(row.at(0)), std::move(row.at(1)));
  return jobs;
}

// Values::array() takes texts of one line that are not empty.
std::string as_one_line(std::string text) {
  std::ranges::replace(text, '\n', '\r');
  return '-' + text;
}

}  // namespace

std::string append_job_sql(Values& values, const std::string& prefix, const std::string& name,
                           const std::string& lines, const std::string& from) {
  std::string sql = "INSERT INTO klock.marks SELECT " + jobs_of_prefix(values, prefix);
  sql += ", " + values(job_field(name)) + ", " + k_now_us + " + " + std::to_string(Time(k_job_life).count());
  const std::string data = values(lines);
  return sql + ", " + data + from + " WHERE " + data +
         " <> '' ON CONFLICT (lock, key) DO UPDATE SET (expires_us, data) = (excluded.expires_us, marks.data "
         "|| excluded.data)";
}

Result<StoredJobs> read_job_rows(Database& database, const std::string& prefix, const std::string& name,
                                 Limits limits) {
  Values values;
  std::string condition = "lock = " + jobs_of_prefix(values, prefix);
  if (!name.empty()) condition += " AND key = " + values(job_field(name));
  return select_jobs(database, values, condition, limits);
}

Status append_job_row(Database& database, const std::string& prefix, const std::string& name,
                      const std::string& lines, Limits limits) {
  // A job whose command never starts changes no lock, and so never tidies up as it ends. This is also the
  // read that a write needs before it.
  KLOCK_CHECK(tidy_job_rows(database, prefix, limits));
  Values values;
  const std::string sql = append_job_sql(values, prefix, name, lines, {});
  KLOCK_CHECK(database.write(values.in(sql), Commit::lazy, limits));
  return {};
}

Result<bool> delete_job_row(Database& database, const std::string& prefix, const std::string& name,
                            Limits limits) {
  KLOCK_TRY(found, read_job_rows(database, prefix, name, limits));
  if (found.records.empty()) return false;
  Values values;
  std::string sql = "DELETE FROM klock.marks WHERE lock = " + jobs_of_prefix(values, prefix);
  sql += " AND key = " + values(job_field(name));
  KLOCK_CHECK(database.write(values.in(sql), Commit::durable, limits));
  return true;
}

Status write_pause(Database& database, const std::string& lock_key, const ProcessInfo& who, Duration time,
                   Limits limits) {
  KLOCK_TRY(now, read_time(database, limits));
  const rules::StoredMark pause{k_pause_key, who, now, now + std::chrono::ceil<Time>(time)};
  return put_mark_row(database, {{{}, lock_key}, k_pause_key}, pause.expires, mark_data(lock_key, pause),
                      Commit::durable, limits);
}

// A record that becomes empty expires, and the upkeep of marks deletes it. Rows that a run has locked are
// left for the next time, so this waits for nobody.
Status tidy_job_rows(Database& database, const std::string& prefix, Limits limits) {
  Values values;
  const std::string ours = "lock = " + jobs_of_prefix(values, prefix);
  const std::string due = ours + " AND (octet_length(data) > " + std::to_string(k_long_record) +
                          " OR (SELECT count(*) FROM klock.marks WHERE " + ours + " AND expires_us > " +
                          now_us_subquery() + ") > " + std::to_string(k_most_jobs) + ")";
  KLOCK_TRY(jobs, select_jobs(database, values, due, limits));
  std::vector<std::string> names;
  std::vector<std::string> befores;
  std::vector<std::string> afters;
  for (JobChange& change : tidy_jobs(jobs)) {
    names.push_back(job_field(change.name));
    befores.push_back(as_one_line(std::move(change.before)));
    afters.push_back(as_one_line(std::move(change.after)));
  }
  if (names.empty()) return {};
  values = {};
  const std::string lock = jobs_of_prefix(values, prefix);
  std::string sql =
      "WITH changed AS (SELECT key, replace(substr(after, 2), chr(13), chr(10)) || substr(data, "
      "length(before)) AS data FROM klock.marks JOIN unnest(" +
      values.array(names);
  sql += ", " + values.array(befores);
  sql += ", " + values.array(afters) + ") AS change (key, before, after) USING (key) WHERE lock = " + lock +
         " AND '-' || replace(left(data, length(before) - 1), chr(10), chr(13)) = before FOR UPDATE OF marks "
         "SKIP LOCKED) "
         "UPDATE klock.marks SET data = changed.data, expires_us = CASE changed.data WHEN '' THEN 0 ELSE "
         "expires_us END FROM changed WHERE marks.key = changed.key AND lock = " +
         lock;
  KLOCK_CHECK(database.write(values.in(sql), Commit::lazy, limits));
  return {};
}

}  // namespace klock::postgres
