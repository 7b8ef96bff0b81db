// SPDX-License-Identifier: MIT
#include "store/postgres/sql/changes.hpp"

#include "jobs/job_record.hpp"
#include "store/postgres/sql/history.hpp"
#include "store/postgres/sql/marks.hpp"
#include "store/postgres/sql/records.hpp"
#include "store/postgres/sql/schema.hpp"
#include "store/rules/record_text.hpp"
#include "util/random.hpp"
#include "util/text/split.hpp"

#include <algorithm>
#include <map>

namespace klock::postgres {
namespace {

// Rows of texts, which a statement reads as the table `new`.
class NewRows {
 public:
  explicit NewRows(std::string columns) : names_(std::move(columns)) {}

  template <class... Fields>
  void add(Fields... fields) {
    columns_.resize(sizeof...(fields));
    auto column = columns_.begin();
    ((column++)->push_back(as_text(std::move(fields))), ...);
  }
  bool empty() const { return columns_.empty(); }
  std::string table(Values& values) const {
    std::vector<std::string> arrays;
    for (const auto& column : columns_) arrays.push_back(values.array(column));
    return " unnest(" + join(arrays, ", ") + ") AS new (" + names_ + ")";
  }

 private:
  static std::string as_text(std::string text) { return text; }
  static std::string as_text(std::uint64_t number) { return std::to_string(number); }
  static std::string as_text(Time time) { return std::to_string(time.count()); }

  const std::string names_;
  std::vector<std::vector<std::string>> columns_;
};

bool fits_statement(const rules::Write& write) {
  const rules::Change& change = write.change;
  return (change.header || change.extended) && write.read.version <= k_versions &&
         std::ranges::all_of(change.events, [](const Event& event) { return job_line(event).empty(); });
}

// The statement locks all entries and then all headers, each in the order of their keys. So it cannot
// deadlock with its like, nor with write_change(). It joins no tables, as the planner cannot guess their
// sizes: a subquery for each row always uses the index, and IS TRUE keeps a test for membership hashed.
class ChangesStatement {
 public:
  // Precondition: the calls come in the order of `lock`, which is a stored_key().
  void add(const std::string& lock, std::size_t place, const rules::Write& write) {
    const auto& [key, read, change] = write;
    all_.add(lock, place);
    if (const auto& entry = change.extended; !change.header) {
      seen_.add(lock, entry->id, "version", entry->version);
      extended_.add(lock, entry->id, entry->expires);
    } else {
      headers_.add(lock, read.version, read.now, change.new_fence, rules::header_text(*change.header));
    }
    auto replaced = change.replaced;
    std::ranges::sort(replaced, {}, &rules::Change::Seen::id);
    for (const auto& entry : replaced) seen_.add(lock, entry.id, "expiry", entry.expires);
    for (const std::string& id : change.erased) erased_.add(lock, id);
    for (const rules::Entry& entry : change.put)
      entries_.add(lock, entry.id, read.version, entry.expires, change.new_fence, rules::entry_text(entry));
    if (const auto& mark = change.mark)
      marks_.add(lock, stored_key(mark->key), mark->expires, mark_data(key, *mark));
    for (const Event& event : change.events)
      if (event.scope != Event::Scope::statistics) {
        events_.push_back(event);
        locks_of_events_.push_back(lock);
      }
  }

  // The result is the server's time, and the places of the changes that were not written.
  Statement build(const std::string& prefix) {
    std::string sql = std::string(k_by_index) + "WITH stale (lock) AS (" + stale() + "), won (lock) AS (" +
                      put_headers() + ")";
    sql += ", extended (lock) AS (" + extend_entries() + ")";
    sql += ", written AS (SELECT lock FROM won UNION ALL SELECT lock FROM extended)";
    if (!erased_.empty())
      sql += ", ended AS (SELECT * FROM" + erased_.table(values_) + k_if_won +
             "), erased AS (DELETE FROM klock.entries WHERE " + is_among("id", "ended") + ")";
    if (!entries_.empty())
      sql += ", put AS (INSERT INTO klock.entries SELECT lock, id, " + values_(stored_key(prefix)) + ", " +
             next_version("version") + ", expires::bigint, " + with_fence("data", "fence") + " FROM" +
             entries_.table(values_) + k_if_won + k_replace_entry + ")";
    if (!marks_.empty())
      sql += ", marked AS (INSERT INTO klock.marks SELECT lock, key, expires::bigint, data FROM" +
             marks_.table(values_) + k_if_won + k_replace_mark + ")";
    if (!events_.empty())
      sql += ", logged AS (" + insert_events(values_, prefix, events_) + " WHERE ((" +
             values_.array(locks_of_events_) + ")[place] IN (SELECT lock FROM written)) IS TRUE)";
    return values_.in(sql + " SELECT " + k_now_us + ", string_agg(place, ' ') FROM" + all_.table(values_) +
                      " WHERE lock NOT IN (SELECT lock FROM written)");
  }

 private:
  static constexpr char k_no_locks[] = "SELECT ''::text WHERE false";
  static constexpr char k_if_won[] = " WHERE (lock IN (SELECT lock FROM won)) IS TRUE";

  // As in write_change(), but for the fence in the column `planned`.
  static std::string with_fence(const std::string& json, const std::string& member) {
    const std::string name = "'\"" + member + "\":' || ";
    return "replace(" + json + ", CASE planned WHEN '0' THEN '' ELSE " + name + "planned END, " + name +
           "greatest(planned::bigint, " + now_us_subquery() + "))";
  }

  // The step is the same for all, so that an upsert can tell the old version from the new one.
  std::string next_version(const std::string& version) const {
    return "1 + (" + version + "::bigint + " + step_ + ") % " + std::to_string(k_versions);
  }

  std::string stale() {
    if (seen_.empty()) return k_no_locks;
    return "SELECT lock FROM" + seen_.table(values_) +
           " WHERE seen::bigint IS DISTINCT FROM "
           "(SELECT CASE what WHEN 'version' THEN version ELSE expires_us END FROM klock.entries"
           " WHERE entries.lock = new.lock AND entries.id = new.id FOR UPDATE)";
  }

  std::string put_headers() {
    if (headers_.empty()) return k_no_locks;
    return "INSERT INTO klock.locks SELECT lock, " + next_version("version") + ", now::bigint, " +
           with_fence(with_fence("data", "fence"), "restorable") + " FROM" + headers_.table(values_) +
           " WHERE lock NOT IN (SELECT lock FROM stale) AND CASE version WHEN '0' THEN " + now_us_subquery() +
           " < now::bigint + " + values_(k_longest_delay) +
           " ELSE version::bigint = (SELECT version FROM klock.locks WHERE locks.lock = new.lock) END"
           " ON CONFLICT (lock) DO UPDATE SET (version, changed_us, data) = "
           "(excluded.version, excluded.changed_us, excluded.data) WHERE excluded.version = " +
           next_version("locks.version") + " RETURNING lock";
  }

  // `stale` has found and locked each entry, so no row is inserted. An UPDATE would need a join.
  std::string extend_entries() {
    if (extended_.empty()) return k_no_locks;
    return "INSERT INTO klock.entries SELECT lock, id, '', 0, expires::bigint, '' FROM" +
           extended_.table(values_) +
           " WHERE lock NOT IN (SELECT lock FROM stale) ON CONFLICT (lock, id) DO UPDATE SET expires_us = "
           "greatest(entries.expires_us, excluded.expires_us) RETURNING lock";
  }

  Values values_;
  const std::string step_ = values_(random_below(k_versions));
  NewRows all_{"lock, place"};
  NewRows seen_{"lock, id, what, seen"};
  NewRows headers_{"lock, version, now, planned, data"};
  NewRows extended_{"lock, id, expires"};
  NewRows erased_{"lock, id"};
  NewRows entries_{"lock, id, version, expires, planned, data"};
  NewRows marks_{"lock, key, expires, data"};
  std::vector<Event> events_;
  std::vector<std::string> locks_of_events_;
};

}  // namespace

Result<std::vector<rules::WriteReply>> write_changes(Database& database, const std::string& prefix,
                                                     const std::vector<rules::Write>& writes, Limits limits) {
  std::vector<rules::WriteReply> replies(writes.size(), {rules::Written::conflict});
  std::map<std::string, std::size_t> places;
  for (std::size_t i = 0; i < writes.size(); ++i)
    if (fits_statement(writes[i])) places.emplace(stored_key(writes[i].key), i);
  if (places.empty()) return replies;
  ChangesStatement statement;
  for (const auto& [lock, place] : places) statement.add(lock, place, writes[place]);
  const bool is_durable = std::ranges::any_of(writes, [](const auto& write) { return write.change.durable; });
  KLOCK_TRY(rows,
            database.write(statement.build(prefix), is_durable ? Commit::durable : Commit::lazy, limits));

  const auto now = static_cast<std::uint64_t>(number_at(rows.at(0), 0));
  for (const auto& [lock, place] : places) {
    const std::uint64_t planned = writes[place].change.new_fence;
    replies[place] = {rules::Written::done, planned != 0 ? std::max(planned, now) : 0};
  }
  for (const std::string& place : split_at(rows.at(0).at(1), ' '))
    if (!place.empty()) replies.at(leading_number<std::size_t>(place)) = {rules::Written::conflict};
  std::vector<std::string> woken;
  for (std::size_t i = 0; i < writes.size(); ++i)
    if (replies[i].outcome == rules::Written::done)
      std::ranges::copy(writes[i].change.wake, std::back_inserter(woken));
  // If this fails, the others find the change at their next look.
  if (Values values; !woken.empty())
    static_cast<void>(database.write(values.in(notify(values, woken)), Commit::lazy, limits));
  return replies;
}

}  // namespace klock::postgres
