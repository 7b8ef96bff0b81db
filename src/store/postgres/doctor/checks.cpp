// SPDX-License-Identifier: MIT
#include "store/postgres/doctor/checks.hpp"

#include "store/postgres/sql/schema.hpp"
#include "store/postgres/sql/statement.hpp"
#include "util/text/join.hpp"
#include "util/text/number.hpp"
#include "util/text/unicode.hpp"

namespace klock::postgres {
namespace {

using Verdict = std::optional<Finding>;

constexpr int k_oldest_server = 10;
// The waiters of a busy lock keep about this many connections.
constexpr std::int64_t k_fewest_free_connections = 10;

Finding fine(std::string what) {
  return {Severity::ok, "", std::move(what)};
}

Verdict judge_role(const Row& row) {
  if (row[0] == "t")
    return Finding{Severity::danger, "", "a standby, which grants no locks",
                   "use the primary's address, or all hosts with commas between them"};
  if (row[1] == "t")
    return Finding{Severity::danger, "", "transactions are read-only, so no lock can be taken",
                   "turn default_transaction_read_only off for this user and database"};
  return fine("a primary that accepts writes");
}

Verdict judge_fsync(const Row& row) {
  if (row[0] == "on") return fine("fsync is on: a hold survives a crash of the server or its host");
  return Finding{Severity::warning, "",
                 "fsync is off: a crash of the server's host can lose locks while their commands still run",
                 "ALTER SYSTEM SET fsync = on; SELECT pg_reload_conf()"};
}

// An ordinary user sees the rows of pg_stat_replication, but NULL for their state. A logical subscriber is no
// standby, but can confirm commits.
constexpr char k_replication_sql[] =
    "SELECT current_setting('synchronous_standby_names'), pg_is_in_recovery(), "
    "count(*) FILTER (WHERE pid NOT IN (SELECT active_pid FROM pg_replication_slots "
    "WHERE slot_type = 'logical' AND active_pid IS NOT NULL)), "
    "count(*) FILTER (WHERE sync_state IN ('sync', 'quorum') OR sync_state IS NULL), "
    // A receiver that only archives the log replays nothing.
    "bool_and(replay_lsn IS NULL) FILTER (WHERE sync_state IN ('sync', 'quorum')), "
    "bool_or(sync_state IS NULL) FROM pg_stat_replication";

// `names` is a list, or has the form "[FIRST | ANY] NUMBER (LIST)". Only a quoted name can contain a
// parenthesis.
std::int64_t standbys_needed(std::string_view names) {
  const std::size_t digit = names.find_first_of("0123456789");
  const std::size_t list = names.find('(');
  return digit < list && list < names.find('"') ? leading_number<std::int64_t>(names.substr(digit)) : 1;
}

Verdict judge_replication(const Row& row) {
  const std::string& names = row[0];
  if (row[1] == "t") return std::nullopt;
  if (names.empty() && number_at(row, 2) == 0) return fine("no standby is connected");
  if (names.empty())
    return Finding{Severity::warning, "",
                   "the standbys are asynchronous: a failover can lose a lock while its command still runs",
                   "name them in synchronous_standby_names, or let the resource check KLOCK_FENCE"};
  if (number_at(row, 3) == 0)
    return Finding{Severity::danger, "",
                   "commits wait for a synchronous standby (" + names + "), but none is connected",
                   "bring it back, or empty synchronous_standby_names"};
  if (number_at(row, 3) < standbys_needed(names))
    return Finding{Severity::danger, "",
                   "commits wait for more standbys (" + names + ") than the " + row[3] + " connected",
                   "bring the others back, or lower the number in synchronous_standby_names"};
  if (row[4] == "t")
    return Finding{Severity::warning, "",
                   "commits wait only for an archiver of the log (" + names + "): a failover can lose a lock",
                   "name a standby in synchronous_standby_names, or let the resource check KLOCK_FENCE"};
  const char* const heir = number_at(row, 2) <= 1 ? "a synchronous standby"
                           : row[5] == "t" ? "a standby that has confirmed it; this user may not see which do"
                                           : "the most advanced standby, but perhaps not to another";
  return fine("commits wait for " + names + ": a hold survives a failover to " + heir);
}

// reply_time is what a standby's clock showed at its last report. The column exists from PostgreSQL 12 on.
constexpr char k_standby_clock_sql[] =
    "SELECT floor(extract(epoch FROM max((to_jsonb(r) ->> 'reply_time')::timestamptz) - clock_timestamp())) "
    "FROM pg_stat_replication r";

Verdict judge_standby_clock(const Row& row) {
  if (number_at(row, 0) < 1) return std::nullopt;
  return Finding{
      Severity::danger, "",
      "at least " + row[0] + "s ahead of the primary's: a failover would end leases that much early",
      "synchronise the clocks of all servers (NTP)"};
}

Verdict judge_slow_standby_clock(const Row& row) {
  if (number_at(row, 0) < 1) return std::nullopt;
  return Finding{
      Severity::warning, "",
      "at least " + row[0] +
          "s behind the primary's: after a failover that loses a hold, the next fence may be lower",
      "synchronise the clocks of all servers (NTP)"};
}

// The server cannot know how long its own replacement takes. Only RDS, which has this database, publishes a
// time.
constexpr char k_failover_sql[] = "SELECT count(*) FROM pg_database WHERE datname = 'rdsadmin'";

Verdict judge_failover(const Row& row) {
  if (number_at(row, 0) == 0) return std::nullopt;
  return Finding{.subject = "",
                 .what = "typically takes up to 2m on Amazon RDS with Multi-AZ",
                 .failover = std::chrono::minutes(2)};
}

// The tightest of three limits: the server's, the role's and the database's. A limit of -1 means none.
constexpr char k_connections_sql[] =
    "WITH used AS (SELECT usename, datname FROM pg_stat_activity WHERE usename IS NOT NULL AND datname IS "
    "NOT NULL) "
    "SELECT most - taken, most, name FROM ("
    "SELECT current_setting('max_connections')::int - "
    "current_setting('superuser_reserved_connections')::int, "
    "(SELECT count(*) FROM used), 'max_connections' UNION ALL "
    "SELECT rolconnlimit, (SELECT count(*) FROM used WHERE usename = session_user), "
    "'the CONNECTION LIMIT of the role' FROM pg_roles WHERE rolname = session_user AND NOT rolsuper UNION "
    "ALL "
    "SELECT datconnlimit, (SELECT count(*) FROM used WHERE datname = current_database()), "
    "'the CONNECTION LIMIT of the database' FROM pg_database WHERE datname = current_database()"
    ") AS limits (most, taken, name) WHERE most >= 0 ORDER BY 1 LIMIT 1";

Verdict judge_connections(const Row& row) {
  const std::int64_t free = std::max<std::int64_t>(number_at(row, 0), 0);
  const std::string what = std::to_string(free) + " of " + row[1] + " are free";
  if (free >= k_fewest_free_connections) return fine(what);
  return Finding{Severity::warning, "", what + ": a holder that cannot connect loses its lock",
                 "raise " + row[2] + ", or use a pooler"};
}

// The names of klock's tables, with spaces between them.
std::string table_names() {
  constexpr std::string_view k_before = "CREATE TABLE IF NOT EXISTS klock.";
  const std::string_view script = create_tables();
  std::vector<std::string_view> names;
  for (std::size_t at = script.find(k_before); at != script.npos; at = script.find(k_before, at)) {
    at += k_before.size();
    names.push_back(script.substr(at, script.find(' ', at) - at));
  }
  return join(names, " ");
}

// The catalogue is asked by object ids, because a name in a schema that we may not use would be an error.
std::string of_tables(const std::string& columns) {
  return "SELECT " + columns + " FROM unnest(string_to_array('" + table_names() +
         "', ' ')) AS name LEFT JOIN pg_namespace n ON nspname = 'klock' "
         "LEFT JOIN pg_class c ON relnamespace = n.oid AND relname = name";
}

std::string permissions_sql() {
  return of_tables(
      "string_agg(name, ', ') FILTER (WHERE c.oid IS NULL), "
      "bool_and(coalesce(has_schema_privilege(n.oid, 'CREATE'), "
      "has_database_privilege(current_database(), 'CREATE'))), "
      "bool_and(has_schema_privilege(n.oid, 'USAGE')), "
      "string_agg((SELECT string_agg(what, ', ') || ' on klock.' || name "
      "FROM unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS what "
      "WHERE NOT has_table_privilege(c.oid, what) AND (name <> 'version' OR what = 'SELECT')), '; ')");
}

Verdict judge_permissions(const Row& row) {
  const std::string& missing = row[0];
  const auto danger = [](std::string what) {
    return Finding{Severity::danger, "", std::move(what), k_rights_hint};
  };
  if (!missing.empty() && row[1] != "t")
    return danger("klock's tables are missing (" + missing + "), and this user may not create them");
  if (row[2] == "f") return danger("this user lacks USAGE on the schema klock");
  if (!row[3].empty()) return danger("this user lacks " + row[3]);
  return fine(missing.empty() ? "this user may use klock's tables"
                              : "this user may create klock's tables, which the first run does");
}

std::string tables_sql() {
  return of_tables(
      "string_agg('klock.' || name, ', ') FILTER (WHERE relpersistence = 'u'), "
      "string_agg('klock.' || name, ', ') FILTER (WHERE c.oid NOT IN "
      "(SELECT indrelid FROM pg_index WHERE indisprimary)), "
      "string_agg('klock.' || name, ', ') FILTER (WHERE row_security_active(c.oid))");
}

Verdict judge_tables(const Row& row) {
  if (!row[1].empty())
    return Finding{Severity::danger, "", "without a primary key, so no lock can be taken: " + row[1],
                   "let a restore finish; or run DROP SCHEMA klock CASCADE while no job runs"};
  if (!row[2].empty())
    return Finding{Severity::danger, "", "with row-level security, which klock refuses: " + row[2],
                   k_no_row_security};
  if (row[0].empty()) return std::nullopt;
  return Finding{Severity::danger, "", "unlogged, so a crash or a failover empties them: " + row[0],
                 "ALTER TABLE ... SET LOGGED for each"};
}

Verdict judge_subscription(const Row& row) {
  if (row[0] != "t") return std::nullopt;
  return Finding{Severity::danger, "",
                 "klock's tables are copies from a publisher: a lock here excludes nobody there, and stops "
                 "the replication",
                 "use the publisher's address, or keep the locks in another database"};
}

Verdict judge_publication(const Row& row) {
  if (row[0] != "t") return std::nullopt;
  return Finding{Severity::danger, "", k_published, k_published_hint};
}

// A migration that hangs behind its framework's own lock looks like a fault of klock.
constexpr char k_advisory_sql[] =
    "SELECT left(string_agg(DISTINCT pid::text, ', '), 100) FROM pg_locks WHERE locktype = 'advisory' AND "
    "granted "
    "AND database = (SELECT oid FROM pg_database WHERE datname = current_database())";

Verdict judge_advisory(const Row& row) {
  if (row[0].empty()) return std::nullopt;
  return fine("held by the server processes " + row[0] +
              "; a migration may wait for them, but klock does not");
}

// A request for such a lock blocks writers already while it waits, as VACUUM FULL does behind a dump.
constexpr char k_table_locks_sql[] =
    "SELECT left(string_agg(DISTINCT pid::text, ', '), 100) FROM pg_locks JOIN pg_class c ON c.oid = "
    "relation "
    "WHERE relnamespace = to_regnamespace('klock') AND locktype = 'relation' "
    "AND mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock') "
    "AND database = (SELECT oid FROM pg_database WHERE datname = current_database())";

Verdict judge_table_locks(const Row& row) {
  if (row[0].empty()) return std::nullopt;
  return Finding{
      Severity::danger, "",
      "the server processes " + row[0] + " block klock's tables, so no lock can be taken or renewed",
      "look them up in pg_stat_activity, and end them with pg_terminate_backend() if they last"};
}

// Products that speak PostgreSQL's protocol on another engine, by a word in their version().
constexpr std::pair<std::string_view, std::string_view> k_other_products[] = {
    {"-YB-", "YugabyteDB"},         {"Redshift", "Amazon Redshift"}, {"Greenplum", "Greenplum"},
    {"Materialize", "Materialize"}, {"RisingWave", "RisingWave"},    {"QuestDB", "QuestDB"}};

}  // namespace

std::vector<CatalogueCheck> catalogue_checks() {
  return {{"role", std::string("SELECT pg_is_in_recovery(), ") + k_is_set_up_read_only, 2, judge_role},
          {"persistence", "SHOW fsync", 1, judge_fsync},
          {"replication", k_replication_sql, 6, judge_replication},
          {"standby clock", k_standby_clock_sql, 1, judge_standby_clock},
          {"failover", k_failover_sql, 1, judge_failover},
          {"connections", k_connections_sql, 3, judge_connections},
          {"advisory locks", k_advisory_sql, 1, judge_advisory},
          {"table locks", k_table_locks_sql, 1, judge_table_locks},
          {"permissions", permissions_sql(), 4, judge_permissions},
          {"publication", of_tables(std::string("bool_or(c.oid IS NULL) AND ") + k_publishes_new_tables), 1,
           judge_publication},
          {"subscription", of_tables("bool_or(c.oid IN (SELECT srrelid FROM pg_subscription_rel))"), 1,
           judge_subscription},
          {"tables", tables_sql(), 3, judge_tables}};
}

std::vector<CatalogueCheck> access_checks() {
  std::vector<CatalogueCheck> checks = catalogue_checks();
  std::erase_if(checks, [](const CatalogueCheck& one) {
    return one.judge != judge_permissions && one.judge != judge_publication;
  });
  return checks;
}

std::string has_written_since(const Row& before) {
  return "write_lsn - '0/0' > " + std::to_string(number_at(before, 1));
}

// An idle standby reports only every ten seconds, so an old reply_time proves nothing. But a report of a
// write cannot be older than that write.
CatalogueCheck check_of_slow_standby_clocks(const Row& before) {
  return {"standby clock",
          "SELECT floor(" + std::to_string(number_at(before, 0)) +
              " / 1000.0 - extract(epoch FROM min((to_jsonb(r) ->> 'reply_time')::timestamptz))) "
              "FROM pg_stat_replication r WHERE " +
              has_written_since(before),
          1, judge_slow_standby_clock};
}

Finding judge_product(const std::string& version) {
  constexpr std::string_view k_postgres = "PostgreSQL ";
  const std::size_t end = std::min({version.find(" on "), version.find(" ("), version.find(',')});
  std::string name(first_bytes(version.substr(0, end), 80));
  bool is_postgres = version.starts_with(k_postgres);
  for (const auto& [word, product] : k_other_products)
    if (is_postgres && version.find(word) != std::string::npos) {
      name = std::string(product) + " (" + name + ")";
      is_postgres = false;
    }
  if (!is_postgres)
    return {Severity::warning, "server",
            name + ": not PostgreSQL, and klock's guarantees are not tested with it",
            "use PostgreSQL or Redis for the locks"};
  if (leading_number<int>(version.substr(k_postgres.size())) < k_oldest_server)
    return {Severity::danger, "server", name + ": too old for klock's tables",
            "upgrade to PostgreSQL " + std::to_string(k_oldest_server) + " or later"};
  return {Severity::ok, "server", name};
}

Finding judge_encryption(const PostgresUrl& url, const LoginFacts& login) {
  const auto ok = [](const char* what) { return Finding{Severity::ok, "encryption", what}; };
  const auto binding = url.for_libpq.find("channel_binding");
  if (login.encrypted && url.ssl_mode == SslMode::verify_full) return ok("TLS, and the server is verified");
  if (login.encrypted && binding != url.for_libpq.end() && binding->second == "require")
    return ok("TLS, and the server has proved that it knows the password");
  if (login.encrypted && url.ssl_mode == SslMode::verify_ca)
    return ok("TLS, and the server's CA is verified, but not its name");
  if (login.stays_on_host) return ok("not needed: the connection stays on this host");
  const std::string state = login.encrypted ? "TLS, but the server is not verified" : "no TLS";
  return {Severity::warning, "encryption",
          state + ": whoever can pose as the server " +
              (login.used_password ? "can ask for the password, and " : "") + "can grant false locks",
          "use sslmode=verify-full, with --tls-ca for a private CA"};
}

Finding judge_pooler(bool is_pooled) {
  return fine(is_pooled
                  ? "the connection goes through one: locks work, but waiters poll instead of being woken"
                  : "none: waiters are woken at once");
}

}  // namespace klock::postgres
