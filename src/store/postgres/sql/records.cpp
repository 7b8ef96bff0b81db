// SPDX-License-Identifier: MIT
#include "store/postgres/sql/records.hpp"

#include "jobs/job_record.hpp"
#include "store/postgres/sql/history.hpp"
#include "store/postgres/sql/jobs.hpp"
#include "store/postgres/sql/marks.hpp"
#include "store/postgres/sql/schema.hpp"
#include "store/rules/record_text.hpp"
#include "util/random.hpp"

#include <algorithm>
#include <map>

namespace klock::postgres {
namespace {

using rules::Change;
using rules::Entry;
using rules::Record;

constexpr std::size_t k_most_of_small_read = 20;

// Each row of a read is a header, an entry or a mark.
enum Column : std::size_t {
  part_column,
  lock_column,
  id_column,
  version_column,
  expires_column,
  data_column,
  place_column  // only in the read of several queries
};

std::string select_headers(const std::string& condition) {
  return "SELECT 'header', lock, '', version, changed_us, data FROM klock.locks WHERE " + condition;
}
std::string select_entries(const std::string& condition) {
  return "SELECT 'entry', lock, id, version, expires_us, data FROM klock.entries WHERE " + condition;
}
std::string select_pauses(const std::string& condition) {
  return "SELECT 'pause', lock, '', 0, expires_us, data FROM klock.marks WHERE " + condition +
         " AND key = '" + stored_key(k_pause_key) + "'";
}

std::string select_marks(const std::string& condition) {
  return "SELECT 'marker', lock, '', 0, expires_us, data FROM klock.marks WHERE " + condition;
}

void add_row(Record& record, const Row& row) {
  const auto version = static_cast<std::uint64_t>(number_at(row, version_column));
  const Time expires(number_at(row, expires_column));
  if (row.at(part_column) == "header") {
    record.version = version;
    record.priority_until = expires;
    record.header = rules::parse_header(row.at(data_column));
  } else if (row.at(part_column) == "entry") {
    Entry& entry = record.entries.emplace_back(rules::parse_entry(row.at(data_column)));
    entry.id = row.at(id_column);
    entry.version = version;
    entry.expires = expires;
  } else {
    auto& mark = row.at(part_column) == "pause" ? record.pause : record.mark;
    mark.emplace(rules::parse_mark(row.at(data_column))).expires = expires;
  }
}

Record empty_record(const Snapshot& snapshot) {
  Record record;
  record.now = snapshot.now;
  record.up_since = snapshot.up_since;
  record.sent = snapshot.sent;
  record.received = snapshot.received;
  return record;
}

std::map<std::string, Record> records_by_lock(const Snapshot& snapshot) {
  std::map<std::string, Record> records;
  for (const Row& row : snapshot.rows)
    add_row(records.try_emplace(row.at(lock_column), empty_record(snapshot)).first->second, row);
  return records;
}

// A transaction that notifies keeps all others of the whole server from notifying until it has committed. So
// it must never wait for a standby.
bool wakes_afterwards(const Change& change) {
  return change.durable && !change.wake.empty();
}

// The last event that belongs into the record of a job, or nullptr.
const Event* job_event(const Change& change) {
  const auto last = std::find_if(change.events.rbegin(), change.events.rend(),
                                 [](const Event& event) { return !job_line(event).empty(); });
  return last == change.events.rend() ? nullptr : &*last;
}

std::string job_lines(const Change& change) {
  std::string lines;
  for (const Event& event : change.events) lines += job_line(event);
  return lines;
}

// One statement whose first part, `won`, has a row if the record is unchanged. The other parts depend on it.
class ChangeStatement {
 public:
  ChangeStatement(const std::string& prefix, const std::string& key, const Record& read, const Change& change)
      : prefix_(prefix), key_(key), read_(read), change_(change), lock_(values_(stored_key(key))) {}

  // With `has_all_parts`, the SQL is the same for all usual changes, so that one prepared plan serves them.
  // Otherwise the parts that have nothing to do are left out, as planning them takes time.
  Statement build(bool has_all_parts, bool with_job = true) {
    has_all_parts_ = has_all_parts && change_.header;
    if (has_all_parts_ || change_.new_fence != 0)
      fence_ = "greatest(" + values_(change_.new_fence) + ", " + k_now_us + ")";
    std::string sql = "WITH won (fence) AS (" + condition() + ")";
    if (has_all_parts_ || !change_.erased.empty())
      sql += ", erased AS (DELETE FROM klock.entries WHERE lock = " + lock_ + " AND id = ANY (" +
             values_.array(change_.erased) + ") AND EXISTS (SELECT FROM won))";
    if (has_all_parts_ || !change_.put.empty()) sql += ", put AS (" + put_entries() + ")";
    if (change_.mark) sql += ", marked AS (" + put_mark(*change_.mark) + ")";
    if (has_all_parts_ || !change_.events.empty())
      sql += ", logged AS (" +
             insert_events(values_, prefix_, change_.events, with_fence("data", "fence", "won.fence")) +
             ", won)";
    if (const Event* const event = job_event(change_); with_job && (has_all_parts_ || event != nullptr))
      sql +=
          ", job AS (" +
          append_job_sql(values_, prefix_, event ? event->job->name : "", job_lines(change_), " FROM won") +
          ")";
    // A loser keeps the row locked until it has committed. If it waited for the disk or a standby too, each
    // change would cost one such wait for every rival.
    sql += " SELECT fence, set_config('synchronous_commit', " + values_(change_.durable ? "on" : "off") +
           ", true)";
    const std::vector<std::string> woken =
        wakes_afterwards(change_) ? std::vector<std::string>() : change_.wake;
    if (!has_all_parts_ && woken.empty()) return values_.in(sql + " FROM won");
    return values_.in(sql + ", (" + notify(values_, woken) + ") FROM won");
  }

 private:
  // An expression for `json`, in which `fence` replaces Change::new_fence as the value of `member`. Users'
  // text cannot match, as its quotes are escaped.
  std::string with_fence(const std::string& json, const std::string& member, const std::string& fence) {
    if (fence_.empty()) return json;
    const std::string name = '"' + member + "\":";
    const std::string planned = change_.new_fence == 0 ? "" : name + std::to_string(change_.new_fence);
    return "replace(" + json + ", " + values_(planned) + ", '" + name + "' || " + fence + "::text)";
  }

  std::string condition() {
    if (change_.header) return put_header(*change_.header);
    if (!change_.extended) return "SELECT 1";
    const Change::Seen& entry = *change_.extended;
    return "UPDATE klock.entries SET expires_us = greatest(expires_us, " + values_(entry.expires) +
           ") WHERE lock = " + lock_ + " AND id = " + values_(entry.id) +
           " AND version = " + values_(entry.version) + " RETURNING 1";
  }

  // Locks the entries, so that no renewal comes between this check and the change. All changes lock their
  // entries in one order, and before the header, so they cannot deadlock.
  std::string entries_are_unchanged() {
    if (!has_all_parts_ && change_.replaced.empty()) return "true";
    std::vector<std::string> ids;
    std::vector<std::string> states;
    for (const Change::Seen& entry : change_.replaced) {
      ids.push_back(entry.id);
      states.push_back(entry.id + '@' + std::to_string(entry.expires.count()));
    }
    return "(SELECT count(*) FROM (SELECT FROM klock.entries WHERE lock = " + lock_ + " AND id = ANY (" +
           values_.array(ids) + ") AND id || '@' || expires_us = ANY (" + values_.array(states) +
           ") ORDER BY id FOR UPDATE) AS same) = " + values_(ids.size());
  }

  // The version is random, so that none comes again after a row was deleted or a backup was restored.
  std::string put_header(const rules::Header& header) {
    version_ = values_(1 + (read_.version + random_below(k_versions)) % k_versions);
    std::string text = values_(rules::header_text(header));
    for (const char* member : {"fence", "restorable"}) text = with_fence(text, member, fence_);
    const std::string columns = version_ + ", " + values_(read_.now) + ", " + text;
    const std::string returning = " RETURNING " + (fence_.empty() ? "1" : fence_);
    if (read_.version != 0)
      return "UPDATE klock.locks SET (version, changed_us, data) = (" + columns + ") WHERE lock = " + lock_ +
             " AND version = " + values_(read_.version) + " AND " + entries_are_unchanged() + returning;
    // After a long delay, the row may have been created and removed again since our read. Naming the column
    // makes the statement fail while a restored table lacks its key.
    return "INSERT INTO klock.locks SELECT " + lock_ + ", " + columns + " WHERE " + k_now_us + " < " +
           values_(read_.now + k_longest_delay) + " AND " + entries_are_unchanged() +
           " ON CONFLICT (lock) DO NOTHING" + returning;
  }

  std::string put_entries() {
    std::vector<std::string> ids;
    std::vector<std::string> expiries;
    std::vector<std::string> texts;
    for (const Entry& entry : change_.put) {
      ids.push_back(entry.id);
      expiries.push_back(std::to_string(entry.expires.count()));
      texts.push_back(rules::entry_text(entry));
    }
    return "INSERT INTO klock.entries SELECT " + lock_ + ", id, " + values_(stored_key(prefix_)) + ", " +
           version_ + ", expires_us::bigint, " + with_fence("data", "fence", "won.fence") +
           " FROM won, unnest(" + values_.array(ids) + ", " + values_.array(expiries) + ", " +
           values_.array(texts) + ") AS new (id, expires_us, data)" + k_replace_entry;
  }

  std::string put_mark(const rules::StoredMark& mark) {
    return "INSERT INTO klock.marks SELECT " + lock_ + ", " + values_(stored_key(mark.key)) + ", " +
           values_(mark.expires) + ", " + values_(mark_data(key_, mark)) + " FROM won" + k_replace_mark;
  }

  const std::string& prefix_;
  const std::string& key_;
  const Record& read_;
  const Change& change_;
  Values values_;
  const std::string lock_;
  std::string version_;
  std::string fence_;  // the expression for the fence to write; empty: the statement needs none
  bool has_all_parts_ = false;
};

Statement select_record(const rules::Query& query) {
  Values values;
  const std::string of_lock = "lock = " + values(stored_key(query.key));
  const std::string of_ids = query.ids.empty() ? "" : " AND id = ANY (" + values.array(query.ids) + ")";
  std::string sql = select_headers(of_lock) + " UNION ALL " + select_entries(of_lock + of_ids);
  if (query.ids.empty()) sql += " UNION ALL " + select_pauses(of_lock);
  if (query.once)
    sql += " UNION ALL " + select_marks(of_lock + " AND key = " + values(stored_key(*query.once)));
  return values.in(sql);
}

// A change that writes nothing, as no lock has an empty key, and the record was read too long ago.
Statement change_to_plan() {
  const std::string none;
  Record read;
  read.version = 1;
  Change change;
  change.header = read.header;
  return ChangeStatement(none, none, read, change).build(true);
}

}  // namespace

void prepare_hand_over(Database& database, Limits limits) {
  database.prepare({select_record({}), change_to_plan()}, limits);
}

Result<Record> read_record(Database& database, const rules::Query& query, Limits limits) {
  KLOCK_TRY(snapshot, database.read(select_record(query), limits));
  Record record = empty_record(snapshot);
  for (const Row& row : snapshot.rows) add_row(record, row);
  if (record.mark && query.once) record.mark->key = *query.once;
  return record;
}

// OFFSET makes the server look each lock up in the indexes, whatever it knows of the tables.
Result<std::vector<Record>> read_records(Database& database, const std::vector<rules::Query>& queries,
                                         Limits limits) {
  std::vector<std::string> locks;
  std::vector<std::string> keys;
  for (const rules::Query& query : queries) {
    locks.push_back(stored_key(query.key));
    keys.push_back(query.once ? stored_key(*query.once) : "%");
  }
  Values values;
  const std::string of_lock = "lock = asked.lock";
  std::string sql = "SELECT found.*, place FROM unnest(" + values.array(locks);
  sql += ", " + values.array(keys) + ") WITH ORDINALITY AS asked (lock, once, place), LATERAL (" +
         select_headers(of_lock) + " UNION ALL " + select_entries(of_lock) + " UNION ALL " +
         select_pauses(of_lock + " AND once <> '%'") + " UNION ALL " +
         select_marks(of_lock + " AND once <> '%' AND key = once") + " OFFSET 0) AS found";
  KLOCK_TRY(snapshot, database.read(values.in(sql), limits,
                                    queries.size() > k_most_of_small_read ? Answer::large : Answer::small));
  std::vector<Record> records(queries.size(), empty_record(snapshot));
  for (const Row& row : snapshot.rows) {
    const auto place = static_cast<std::size_t>(number_at(row, place_column) - 1);
    const auto& [key, once, ids, is_urgent] = queries.at(place);
    if (ids.empty() || row.at(part_column) != "entry" || std::ranges::count(ids, row.at(id_column)) > 0)
      add_row(records[place], row);
    if (records[place].mark) records[place].mark->key = *once;
  }
  return records;
}

Result<std::vector<Record>> read_records(Database& database, const std::vector<std::string>& keys,
                                         Limits limits) {
  std::vector<std::string> locks;
  std::transform(keys.begin(), keys.end(), std::back_inserter(locks), stored_key);
  Values values;
  const std::string of_locks = "lock = ANY (" + values.array(locks) + ")";
  const std::string sql = select_entries(of_locks) + " UNION ALL " + select_pauses(of_locks);
  KLOCK_TRY(snapshot, database.read(values.in(sql), limits));
  const auto found = records_by_lock(snapshot);
  std::vector<Record> records;
  for (const std::string& lock : locks)
    records.push_back(found.contains(lock) ? found.at(lock) : empty_record(snapshot));
  return records;
}

Result<std::vector<Record>> read_records(Database& database, const std::string& prefix, Selection selection,
                                         Limits limits) {
  Values values;
  std::string locks = "SELECT lock FROM klock.entries WHERE prefix = " + values(stored_key(prefix));
  locks += selection == Selection::in_use ? " AND expires_us > " : " AND expires_us < ";
  locks += now_us_subquery();
  if (selection == Selection::expired) locks += R"( AND data NOT LIKE '{"state":"cooldown"%')";
  if (selection == Selection::abandoned) locks += " - 3600000000 ORDER BY random() LIMIT 500";
  // With IN, the planner may choose a nested loop that repeats the search for each entry.
  KLOCK_TRY(snapshot, database.read(values.in(select_entries("lock = ANY (ARRAY(" + locks + "))")), limits,
                                    Answer::large));
  std::vector<Record> records;
  for (auto& [lock, record] : records_by_lock(snapshot)) records.push_back(std::move(record));
  return records;
}

Result<std::size_t> count_locks_in_use(Database& database, Limits limits) {
  const std::string sql = "SELECT count(DISTINCT lock) FROM klock.entries WHERE expires_us > ";
  KLOCK_TRY(snapshot, database.read({sql + now_us_subquery()}, limits));
  return snapshot.rows.empty() ? 0 : static_cast<std::size_t>(number_at(snapshot.rows.front(), 0));
}

// The end of a priority is stored as a time of change that lies in the future.
Result<std::uint64_t> write_priority(Database& database, const std::string& key, Time time, Limits limits) {
  const std::uint64_t version = 1 + random_below(k_versions);
  // The statement may have waited for the row.
  const std::string now = "(extract(epoch FROM clock_timestamp()) * 1000000)::bigint";
  Values values;
  std::string sql = "UPDATE klock.locks SET version = " + values(version);
  sql += ", changed_us = " + now + " + " + values(time);
  sql += " WHERE changed_us - " + now + " NOT BETWEEN 1 AND " + values(rules::k_longest_priority);
  sql += " AND lock = " + values(stored_key(key)) + " RETURNING 1";
  KLOCK_TRY(rows, database.write(values.in(sql), Commit::lazy, limits));
  return rows.empty() ? 0 : version;
}

Result<rules::WriteReply> write_change(Database& database, const std::string& prefix, const std::string& key,
                                       const Record& read, const Change& change, Limits limits) {
  auto won = database.write(ChangeStatement(prefix, key, read, change).build(database.has_prepared()),
                            Commit::lazy, limits);
  // A record that cannot be written must not fail its job.
  if (!won && !database.was_lost() && !is_transient(won.error().kind) && job_event(change) != nullptr)
    won =
        database.write(ChangeStatement(prefix, key, read, change).build(false, false), Commit::lazy, limits);
  if (!won && database.was_lost()) return rules::WriteReply{rules::Written::unknown};
  KLOCK_CHECK(won);
  if (won->empty()) return rules::WriteReply{rules::Written::conflict};
  // If this fails, the others find the change at their next look.
  if (Values values; wakes_afterwards(change))
    static_cast<void>(database.write(values.in(notify(values, change.wake)), Commit::lazy, limits));
  const auto fence = static_cast<std::uint64_t>(number_at(won->front(), 0));
  return rules::WriteReply{rules::Written::done, change.new_fence != 0 ? fence : 0};
}

}  // namespace klock::postgres
