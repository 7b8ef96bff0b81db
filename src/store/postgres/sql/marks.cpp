// SPDX-License-Identifier: MIT
#include "store/postgres/sql/marks.hpp"

#include "store/postgres/sql/schema.hpp"
#include "util/text/percent.hpp"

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

// A table of `markers`, with the columns lock, key and place, which counts from 1.
std::string asked_markers(Values& values, const std::vector<MarkerName>& markers) {
  std::vector<std::string> locks;
  std::vector<std::string> keys;
  for (const MarkerName& marker : markers) {
    locks.push_back(stored_key(marker.lock.key));
    keys.push_back(stored_key(marker.key));
  }
  const std::string first = values.array(locks);
  return "unnest(" + first + ", " + values.array(keys) + ") WITH ORDINALITY AS asked (lock, key, place)";
}

// The subquery makes the server use the index, even if it last analysed the table when that was empty.
std::string of_asked_marker(const std::string& column) {
  return "(SELECT " + column + " FROM klock.marks WHERE marks.lock = asked.lock AND marks.key = asked.key)";
}

}  // namespace

Result<std::vector<bool>> find_markers(Database& database, const std::vector<MarkerName>& markers,
                                       Limits limits) {
  Values values;
  const std::string sql = "SELECT place FROM " + asked_markers(values, markers) + " WHERE " +
                          of_asked_marker("expires_us") + " > " + now_us_subquery();
  KLOCK_TRY(found, database.read(values.in(sql), limits));
  std::vector<bool> marked(markers.size());
  for (const Row& row : found.rows) marked.at(static_cast<std::size_t>(number_at(row, 0) - 1)) = true;
  return marked;
}

Result<bool> delete_marker(Database& database, const std::string& lock_key, const std::string& key,
                           Limits limits) {
  const std::string marker =
      std::string("FROM klock.marks WHERE lock = $1 AND key = $2 AND expires_us > ") + k_now_us;
  const std::vector<std::string> values{stored_key(lock_key), stored_key(key)};
  KLOCK_TRY(found, database.read({"SELECT " + marker, values}, limits));
  if (found.rows.empty()) return false;
  KLOCK_CHECK(database.write({"DELETE " + marker, values}, Commit::durable, limits));
  return true;
}

Status delete_markers(Database& database, const std::vector<MarkerName>& markers, Limits limits) {
  Values values;
  const std::string sql = "DELETE FROM klock.marks WHERE ctid = ANY (ARRAY(SELECT " +
                          of_asked_marker("ctid") + " FROM " + asked_markers(values, markers) + "))";
  KLOCK_CHECK(database.write(values.in(sql), Commit::durable, limits));
  return {};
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
