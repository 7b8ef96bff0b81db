// SPDX-License-Identifier: MIT
#include "store/postgres/sql/schema.hpp"

#include "util/text/digest.hpp"
#include "util/text/percent.hpp"

namespace klock::postgres {
namespace {

constexpr std::size_t k_longest_stored_key = 400;

}  // namespace

// Each table has a primary key, which logical replication needs. An identity column, unlike a serial one,
// needs no right on its sequence. A missing version means 1; a subscriber gets none, as the publisher's row
// would collide with it.
std::string_view create_tables() {
  return R"(CREATE TABLE IF NOT EXISTS klock.version (version integer PRIMARY KEY);
CREATE TABLE IF NOT EXISTS klock.locks (
  lock text COLLATE "C" PRIMARY KEY, version bigint NOT NULL, changed_us bigint NOT NULL, data text NOT NULL);
CREATE TABLE IF NOT EXISTS klock.entries (
  lock text COLLATE "C", id text COLLATE "C", prefix text NOT NULL, version bigint NOT NULL,
  expires_us bigint NOT NULL, data text NOT NULL, PRIMARY KEY (lock, id));
CREATE TABLE IF NOT EXISTS klock.marks (
  lock text COLLATE "C", key text COLLATE "C", expires_us bigint NOT NULL, data text NOT NULL,
  PRIMARY KEY (lock, key));
CREATE TABLE IF NOT EXISTS klock.newest (
  lock text COLLATE "C" PRIMARY KEY, expires_us bigint NOT NULL, data bytea NOT NULL);
CREATE TABLE IF NOT EXISTS klock.events (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, prefix text NOT NULL, at_us bigint, data text NOT NULL,
  uncounted text);
CREATE TABLE IF NOT EXISTS klock.statistics (
  prefix text COLLATE "C" PRIMARY KEY, version bigint NOT NULL, changed_us bigint NOT NULL, data text NOT NULL);
INSERT INTO klock.version SELECT 1 WHERE NOT EXISTS (SELECT FROM klock.version)
  AND NOT EXISTS (SELECT FROM pg_subscription_rel);
)";
}

// Only pg_dump needs the right on the sequence.
std::string grants_for(std::string_view role) {
  std::string to = " klock TO \"";
  for (const char c : role) to.append(c == '"' ? 2 : 1, c);
  to += "\";\n";
  return "GRANT USAGE ON SCHEMA" + to + "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA" + to +
         "GRANT SELECT ON ALL SEQUENCES IN SCHEMA" + to;
}

std::string administrators_script(std::string_view role) {
  constexpr char k_for_backups[] =
      R"(-- pg_dump fails for an owner of the database who may not read the schema.
DO $$ BEGIN EXECUTE (SELECT format('GRANT USAGE ON SCHEMA klock TO %1$I;
  GRANT SELECT ON ALL TABLES IN SCHEMA klock TO %1$I; GRANT SELECT ON ALL SEQUENCES IN SCHEMA klock TO %1$I',
  pg_get_userbyid(datdba)) FROM pg_database WHERE datname = current_database()); END $$;
)";
  return "BEGIN;\n" + std::string(k_create_schema) + std::string(create_tables()) + grants_for(role) +
         k_for_backups + "COMMIT;\n";
}

std::string stored_key(std::string_view key) {
  std::string stored = percent_encode(key, [](char c) { return c > ' ' && c <= '~' && c != '%'; });
  if (stored.size() <= k_longest_stored_key) return stored;
  return stored.substr(0, k_longest_stored_key) + "%%" + sha256_hex(key);
}

bool is_cut_key(std::string_view stored) {
  return stored.size() > k_longest_stored_key;
}

}  // namespace klock::postgres
