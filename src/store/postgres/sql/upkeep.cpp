// SPDX-License-Identifier: MIT
#include "store/postgres/sql/upkeep.hpp"

#include "store/postgres/sql/schema.hpp"

namespace klock::postgres {
namespace {

constexpr Time k_day = std::chrono::hours(24);
// An unused lock keeps its last fence for this long. Afterwards the clock alone gives a greater one.
constexpr Time k_unused_lock_life = k_day;
// What a prefix has stored is deleted once nobody has used the prefix for longer than a yearly job pauses.
constexpr Time k_unused_prefix_life = 400 * k_day;

std::string older_than(Time age) {
  return std::string(" < ") + k_now_us + " - " + std::to_string(age.count());
}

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

}  // namespace klock::postgres
