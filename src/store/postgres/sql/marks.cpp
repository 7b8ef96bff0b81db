// SPDX-License-Identifier: MIT
#include "store/postgres/sql/marks.hpp"

#include "jobs/job_line.hpp"
#include "jobs/request_size.hpp"
#include "lease/stored_json.hpp"
#include "store/postgres/sql/schema.hpp"
#include "store/rules/record_text.hpp"
#include "util/text/percent.hpp"

#include <algorithm>
#include <array>

namespace klock::postgres {
namespace {

// The text is stored as bytes, which compare as the contract says in a database of any encoding.
std::string in_hex(const std::string& bytes) {
  std::string hex;
  for (const char c : bytes) hex += percent_escape(c).substr(1);
  return hex;
}

std::string from_hex(const Rows& rows) {
  std::string escaped;
  for (std::size_t i = 0; !rows.empty() && i < rows[0].at(0).size(); i += 2)
    escaped += '%' + rows[0][0].substr(i, 2);
  return percent_decode(escaped).value_or("");
}

// A table of `marks`, with the columns lock, key and place, which counts from 1.
std::string asked_marks(Values& values, const std::vector<MarkName>& marks) {
  std::vector<std::string> locks;
  std::vector<std::string> keys;
  for (const MarkName& mark : marks) {
    locks.push_back(stored_key(mark.lock.key));
    keys.push_back(stored_key(mark.key));
  }
  const std::string first = values.array(locks);
  return "unnest(" + first + ", " + values.array(keys) + ") WITH ORDINALITY AS asked (lock, key, place)";
}

// The subquery makes the server use the index, even if it last analysed the table when that was empty.
std::string of_asked_mark(const std::string& column) {
  return "(SELECT " + column + " FROM klock.marks WHERE marks.lock = asked.lock AND marks.key = asked.key)";
}

// `change` is the start of an UPDATE or a DELETE. The result ends with the condition that selects `marks`.
std::string change_of_marks(Values& values, const std::string& change, const std::vector<MarkName>& marks) {
  return k_by_index + ("WITH asked AS (SELECT * FROM " + asked_marks(values, marks) + ") ") + change +
         " WHERE " + is_among("key", "asked");
}

// The key that `stored` stands for; `member` of `data` has it if it is cut. nullopt: it cannot be told.
std::optional<std::string> whole_key(const std::string& stored, const std::string& data, const char* member) {
  if (!is_cut_key(stored)) return percent_decode(stored);
  std::string key = job_text(StoredJson(data).text(member, SIZE_MAX));
  return stored_key(key) == stored ? std::optional(std::move(key)) : std::nullopt;
}

// `row` has the columns of klock.marks.
std::optional<MarkOfLock> wanted_mark(const Row& row, Time now, const MarkScan& scan) {
  const Time expires(number_at(row, 2));
  const std::string& data = row.at(3);
  if (expires <= now || data.empty()) return std::nullopt;
  const auto lock = row.at(0) == stored_key(scan.start) ? scan.start : whole_key(row.at(0), data, "lock");
  const auto key = whole_key(row.at(1), data, "key");
  if (!lock || !key) scan.on_cut_name(row.at(0) + ' ' + row.at(1));
  if (!lock || !key || !lock->starts_with(scan.start) || !scan.is_wanted(*lock, *key)) return std::nullopt;
  rules::StoredMark stored = rules::parse_mark(data);
  const auto ms = [](Time time) { return std::chrono::floor<Milliseconds>(time).count(); };
  return MarkOfLock{*lock,
                    {*key,
                     std::move(stored.who),
                     ms(stored.since),
                     {},
                     ms(expires),
                     stored.is_fixed,
                     std::move(stored.note)}};
}

}  // namespace

std::string mark_data(const std::string& lock_key, const rules::StoredMark& mark) {
  std::string data = rules::mark_text(mark);
  if (!is_cut_key(stored_key(lock_key)) && !is_cut_key(stored_key(mark.key))) return data;
  JsonWriter keys;
  keys.add("lock", job_field(lock_key));
  keys.add("key", job_field(mark.key));
  data.back() = ',';
  return data + keys.text().substr(1);
}

// Each part is a query of its own, so that a slow reader keeps no snapshot. The rows of jobs and of reports,
// which are large, come without their data. "%%" begins the digest in a key that is cut.
Status scan_mark_rows(Database& database, const MarkScan& scan) {
  std::string start = stored_key(scan.start);
  if (is_cut_key(start)) start.resize(start.rfind("%%"));
  MarkPartSize size(scan.timeout);
  for (Row last{start, ""};;) {
    const std::size_t count = size.get();
    const Statement query{
        "SELECT lock, key, expires_us, CASE WHEN left(lock, 6) <> '%jobs:' AND left(key, 12) <> "
        "'%20report%20' "
        "THEN data END FROM klock.marks WHERE (lock, key) > ($1::text, $2::text) AND lock < $3::text || "
        "chr(127) "
        "ORDER BY lock, key LIMIT " +
            std::to_string(count),
        {last.at(0), last.at(1), start}};
    const Instant begun = BootClock::now();
    KLOCK_TRY(found, database.read(query, {begun + scan.timeout}, Answer::large));
    size.note(BootClock::now() - begun);
    std::vector<MarkOfLock> marks;
    for (const Row& row : found.rows)
      if (auto mark = wanted_mark(row, found.now, scan)) marks.push_back(*std::move(mark));
    KLOCK_CHECK(scan.on_marks(marks));
    if (found.rows.size() < count) return {};
    last = std::move(found.rows.back());
  }
}

// The order keeps a merge from deadlocking with another, or with write_changes(), which sorts bytes. The
// count sees the table as it was before the statement.
Result<std::size_t> merge_mark_rows(Database& database, const std::vector<MarkOfLock>& marks, Limits limits) {
  if (marks.empty()) return 0U;
  std::array<std::vector<std::string>, 5> columns;
  for (const auto& [lock_key, mark, replaces] : marks) {
    columns[0].push_back(stored_key(lock_key));
    columns[1].push_back(stored_key(mark.key));
    columns[2].push_back(std::to_string(Time(Milliseconds(mark.until_wall_ms)).count()));
    columns[3].push_back(mark_data(
        lock_key, {mark.key, mark.who, Milliseconds(mark.since_wall_ms), {}, mark.is_fixed, mark.note}));
    columns[4].emplace_back(replaces ? "t" : "f");
  }
  KLOCK_TRY(now, read_time(database, limits));
  Values values;
  std::vector<std::string> arrays;
  for (const auto& column : columns) arrays.push_back(values.array(column));
  const std::string present = values(now);
  const std::string is_replaced =
      "(marks.expires_us <= " + present +
      " OR (marks.lock, marks.key) IN (SELECT lock, key FROM asked WHERE replaces = 't'))";
  const std::string order = R"(lock COLLATE "C", key COLLATE "C")";
  std::string sql = "WITH asked AS (SELECT DISTINCT ON (" + order + ") * FROM unnest(" + join(arrays, ", ") +
                    ") AS given (lock, key, until, data, replaces) ORDER BY " + order + "), ";
  sql +=
      "merged AS (INSERT INTO klock.marks SELECT lock, key, until::bigint, data FROM asked ON CONFLICT "
      "(lock, key) ";
  sql += "DO UPDATE SET expires_us = greatest(marks.expires_us, excluded.expires_us), ";
  sql += "data = CASE WHEN " + is_replaced + " THEN excluded.data ELSE marks.data END ";
  sql += "WHERE " + is_replaced + " OR marks.expires_us + " + values(Time(k_same_expiry)) +
         " < excluded.expires_us) ";
  sql += "SELECT count(*) FROM asked WHERE coalesce(" + of_asked_mark("expires_us") + ", 0) <= " + present;
  KLOCK_TRY(added, database.write(values.in(k_by_index + sql), Commit::durable, limits));
  return static_cast<std::size_t>(number_at(added.at(0), 0));
}

// OFFSET keeps the server from looking each mark up twice.
Result<BriefMarks> find_marks(Database& database, const std::vector<MarkName>& marks, Limits limits) {
  Values values;
  const std::string sql = "SELECT place, data FROM (SELECT place, " +
                          of_asked_mark("CASE WHEN expires_us > " + now_us_subquery() + " THEN data END") +
                          " AS data FROM " + asked_marks(values, marks) +
                          " OFFSET 0) AS found WHERE data IS NOT NULL";
  KLOCK_TRY(found, database.read(values.in(sql), limits, marks.size() > 1 ? Answer::large : Answer::small));
  BriefMarks marked(marks.size());
  for (const Row& row : found.rows)
    marked.at(static_cast<std::size_t>(number_at(row, 0) - 1)) = brief_mark(row.at(1));
  return marked;
}

// Within a string of JSON each quote has a backslash, so the search finds only the member.
Status extend_mark_rows(Database& database, const std::vector<MarkName>& marks, Duration keep,
                        Limits limits) {
  KLOCK_TRY(now, read_time(database, limits));
  Values values;
  const std::string update =
      "UPDATE klock.marks SET expires_us = " + values(now + std::chrono::duration_cast<Time>(keep));
  std::string sql = change_of_marks(values, update, marks);
  sql += " AND expires_us > " + values(now);
  sql += " AND expires_us < " + values(now + k_mark_due) + R"( AND strpos(data, '"fixed":true') = 0)";
  KLOCK_CHECK(database.write(values.in(sql), Commit::lazy, limits));
  return {};
}

Result<bool> delete_mark(Database& database, const std::string& lock_key, const std::string& key,
                         Limits limits) {
  const std::string mark =
      std::string("FROM klock.marks WHERE lock = $1 AND key = $2 AND expires_us > ") + k_now_us;
  const std::vector<std::string> values{stored_key(lock_key), stored_key(key)};
  KLOCK_TRY(found, database.read({"SELECT " + mark, values}, limits));
  if (found.rows.empty()) return false;
  KLOCK_CHECK(database.write({"DELETE " + mark, values}, Commit::durable, limits));
  return true;
}

Status delete_marks(Database& database, const std::vector<MarkName>& marks, Commit commit, Limits limits) {
  Values values;
  const std::string sql = change_of_marks(values, "DELETE FROM klock.marks", marks);
  KLOCK_CHECK(database.write(values.in(sql), commit, limits));
  return {};
}

Result<std::vector<StoredReport>> read_report_rows(Database& database, const std::vector<ReportName>& names,
                                                   Limits limits) {
  Values values;
  const std::string sql = "SELECT place, " +
                          of_asked_mark("left(data, " + std::to_string(k_largest_report) + ")") + " FROM " +
                          asked_marks(values, as_marks(names)) + " WHERE " + of_asked_mark("expires_us") +
                          " > " + now_us_subquery();
  KLOCK_TRY(found, database.read(values.in(sql), limits, Answer::large));
  std::vector<StoredReport> reports(names.size(), {{}, std::chrono::floor<Milliseconds>(found.now).count()});
  for (Row& row : found.rows)
    reports.at(static_cast<std::size_t>(number_at(row, 0) - 1)).text = std::move(row.at(1));
  return reports;
}

Status write_report_row(Database& database, const ReportName& name, const ReportStore::TextAt& text_at,
                        Limits limits) {
  KLOCK_TRY(now, read_time(database, limits));
  return put_mark_row(database, name.as_mark(), now + *report_life(name.place),
                      text_at(std::chrono::floor<Milliseconds>(now).count()), Commit::lazy, limits);
}

Result<bool> replace_report_row(Database& database, const ReportName& name, const std::string& before,
                                const std::string& after, Limits limits) {
  KLOCK_TRY(now, read_time(database, limits));
  const Time expires = after.empty() ? now : now + *report_life(name.place);
  const Statement replace{
      "INSERT INTO klock.marks SELECT $1::text, $2::text, $3::bigint, $4::text "
      "WHERE $6::text = '' OR EXISTS (SELECT FROM klock.marks WHERE lock = $1 AND key = $2) "
      "ON CONFLICT (lock, key) DO UPDATE SET (expires_us, data) = (excluded.expires_us, excluded.data) "
      "WHERE CASE WHEN marks.expires_us > $5::bigint THEN marks.data ELSE '' END = $6 RETURNING 1",
      {stored_key(name.batch.key), stored_key(name.as_mark().key), std::to_string(expires.count()), after,
       std::to_string(now.count()), before}};
  KLOCK_TRY(replaced, database.write(replace, Commit::durable, limits));
  return !replaced.empty();
}

Status delete_report_rows(Database& database, const std::vector<ReportName>& names, Limits limits) {
  // A write would create a schema that is missing.
  KLOCK_TRY(marked, find_marks(database, as_marks(names), limits));
  if (std::ranges::none_of(marked, &std::optional<BriefMark>::has_value)) return {};
  return delete_marks(database, as_marks(names), Commit::lazy, limits);
}

Status put_mark_row(Database& database, const MarkName& name, Time expires, std::string data, Commit commit,
                    Limits limits) {
  const Statement put{
      "INSERT INTO klock.marks VALUES ($1, $2, $3::bigint, $4) ON CONFLICT (lock, key) DO UPDATE SET "
      "(expires_us, data) = (excluded.expires_us, excluded.data)",
      {stored_key(name.lock.key), stored_key(name.key), std::to_string(expires.count()), std::move(data)}};
  KLOCK_CHECK(database.write(put, commit, limits));
  return {};
}

Result<Time> read_time(Database& database, Limits limits) {
  KLOCK_TRY(snapshot, database.read({"SELECT FROM klock.marks WHERE false"}, limits));
  return snapshot.now;
}

Result<std::string> raise_newest_text(Database& database, const std::string& lock_key,
                                      const std::string& text, Limits limits) {
  const std::string lock = stored_key(lock_key);
  const std::string select = "SELECT encode(data, 'hex') FROM klock.newest WHERE lock = $1";
  KLOCK_TRY(found, database.read({select, {lock}}, limits));
  if (std::string stored = from_hex(found.rows); text <= stored) return stored;
  const Time expires = found.now + std::chrono::duration_cast<Time>(NewestStore::k_keep);
  const Statement raise{
      "INSERT INTO klock.newest VALUES ($1, $2::bigint, decode($3, 'hex')) ON CONFLICT (lock) DO UPDATE SET "
      "(expires_us, data) = (excluded.expires_us, greatest(newest.data, excluded.data)) RETURNING "
      "encode(data, 'hex')",
      {lock, std::to_string(expires.count()), in_hex(text)}};
  KLOCK_TRY(raised, database.write(raise, Commit::durable, limits));
  return from_hex(raised);
}

}  // namespace klock::postgres
