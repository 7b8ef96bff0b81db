// SPDX-License-Identifier: MIT
#include "store/postgres/sql/marks.hpp"

#include "lease/facets.hpp"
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

}  // namespace

// The subquery makes the server use the index, even if it last analysed the table when that was empty.
Result<std::vector<bool>> find_markers(Database& database, const std::vector<LockName>& locks,
                                       const std::string& key, Limits limits) {
  std::vector<std::string> keys;
  for (const LockName& lock : locks) keys.push_back(stored_key(lock.key));
  Values values;
  std::string sql =
      "SELECT place FROM unnest(" + values.array(keys) + ") WITH ORDINALITY AS asked (lock, place)";
  sql += " WHERE (SELECT expires_us FROM klock.marks WHERE marks.lock = asked.lock AND key = " +
         values(stored_key(key)) + ") > " + now_us_subquery();
  KLOCK_TRY(found, database.read(values.in(sql), limits));
  std::vector<bool> marked(locks.size());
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
