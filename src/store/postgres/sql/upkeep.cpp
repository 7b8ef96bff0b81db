// SPDX-License-Identifier: MIT
#include "store/postgres/sql/upkeep.hpp"

#include "store/postgres/sql/history.hpp"
#include "store/postgres/sql/schema.hpp"
#include "store/rules/rules.hpp"

namespace klock::postgres {
namespace {

constexpr Time k_day = std::chrono::hours(24);
// An unused lock keeps its last fence for this long. Afterwards the clock alone gives a greater one.
constexpr Time k_unused_lock_life = k_day;
// What a prefix has stored is deleted once nobody has used the prefix for longer than a yearly job pauses.
constexpr Time k_unused_prefix_life = 400 * k_day;

std::string older_than(Time age) {
  return " < " + now_us_subquery() + " - " + std::to_string(age.count());
}

// A row that has just been updated has another ctid, and so stays until the next time.
std::string delete_from(const std::string& table, const std::string& condition) {
  return "DELETE FROM klock." + table + " WHERE ctid = ANY (ARRAY(SELECT ctid FROM klock." + table +
         " WHERE " + condition + " LIMIT 1000 FOR UPDATE SKIP LOCKED)); ";
}

}  // namespace

Status delete_old_rows(Database& database, Limits limits) {
  const std::string sql =
      delete_from("locks",
                  "changed_us" + older_than(k_unused_lock_life) +
                      " AND NOT EXISTS (SELECT FROM klock.entries WHERE entries.lock = locks.lock)") +
      delete_from("marks", "expires_us" + older_than({})) +
      delete_from("newest", "expires_us" + older_than({})) +
      delete_from("entries", "expires_us" + older_than(k_unused_prefix_life)) +
      delete_from("events", "prefix IN (SELECT prefix FROM klock.events GROUP BY prefix HAVING max(at_us)" +
                                older_than(k_unused_prefix_life) + ")") +
      delete_from("statistics",
                  "changed_us" + older_than(k_unused_prefix_life) +
                      " AND NOT EXISTS (SELECT FROM klock.events WHERE events.prefix = statistics.prefix)");
  KLOCK_CHECK(database.write({sql}, Commit::lazy, limits));
  return {};
}

// The records keep their versions. A client that has read such an entry would remove it too, so its change
// fails without the entry, and no end is logged twice.
Status sweep_single_entries(Database& database, const std::string& prefix,
                            std::span<const rules::Record> records, Limits limits) {
  std::vector<std::string> locks;
  std::vector<std::string> states;
  std::vector<Event> events;
  std::vector<std::string> locks_of_events;
  for (const rules::Record& record : records) {
    const rules::Change change = rules::sweep(record);
    if (record.entries.size() != 1 || change.erased.empty()) continue;
    const rules::Entry& entry = record.entries.front();
    locks.push_back(stored_key(entry.lock.key));
    states.push_back(entry.id + '@' + std::to_string(entry.expires.count()));
    events.insert(events.end(), change.events.begin(), change.events.end());
    locks_of_events.resize(events.size(), locks.back());
  }
  if (locks.empty()) return {};
  Values values;
  const std::string unchanged = "SELECT entries.ctid FROM klock.entries JOIN unnest(" + values.array(locks) +
                                ", " + values.array(states) +
                                ") AS seen (lock, state) USING (lock) WHERE id || '@' || expires_us = state "
                                "FOR UPDATE OF entries SKIP LOCKED";
  const std::string sql = "WITH gone AS (DELETE FROM klock.entries WHERE ctid = ANY (ARRAY(" + unchanged +
                          ")) RETURNING lock) " + insert_events(values, prefix, events) + " WHERE (" +
                          values.array(locks_of_events) + ")[place] IN (SELECT lock FROM gone)";
  KLOCK_CHECK(database.write(values.in(sql), Commit::lazy, limits));
  return {};
}

}  // namespace klock::postgres
