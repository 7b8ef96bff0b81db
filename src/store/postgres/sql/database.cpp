// SPDX-License-Identifier: MIT
#include "store/postgres/sql/database.hpp"

#include "store/postgres/sql/schema.hpp"
#include "store/postgres/wire/errors.hpp"
#include "util/backoff.hpp"
#include "util/random.hpp"

#include <algorithm>

namespace klock::postgres {
namespace {

constexpr std::string_view k_no_such_table = "42P01";
constexpr std::string_view k_no_such_column = "42703";
constexpr std::string_view k_no_such_schema = "3F000";
constexpr std::string_view k_no_such_plan = "26000";
constexpr std::string_view k_outdated_plan = "0A000";
constexpr std::string_view k_forbidden = "42501";
// The server gives up a little after the client, whose message is the better one.
constexpr Milliseconds k_timeout_margin(500);
constexpr Milliseconds k_longest_timeout(3'600'000);
// Where a request takes longer, planning is a small part of it.
constexpr Duration k_near_server = Milliseconds(20);
constexpr std::int64_t k_first_with_jit = 110'000;
constexpr std::int64_t k_first_with_plan_cache_mode = 120'000;
// Only a warning tells that a commit has missed the synchronous standby. A lazy statement may yet make itself
// durable.
constexpr char k_durable[] = "SET LOCAL synchronous_commit = on; SET LOCAL client_min_messages = warning";
constexpr char k_lazy[] = "SET LOCAL synchronous_commit = off; SET LOCAL client_min_messages = warning";

// The role's defaults must not apply. Under a stricter isolation level, concurrent changes would fail instead
// of finding the record changed. A policy that hides rows would make a held lock look free; without row
// security it causes an error instead.
constexpr char k_settings[] =
    "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = 0; "
    "SET LOCAL row_security = off; SET LOCAL statement_timeout = 0";
// After a vacuum that has found few entries in many pages, each lookup looks costly. The server would then
// compile the statements of a batch, which takes twenty times as long as running them.
constexpr char k_no_jit[] = "; SET LOCAL jit = off";
constexpr char k_read_write[] = "SET TRANSACTION READ WRITE";

// The timeout ends a statement that waits for a row after its client has gone.
Statement timeout_for(Instant deadline) {
  const auto left = std::chrono::ceil<Milliseconds>(std::max(deadline - BootClock::now(), Duration()));
  return set_local("statement_timeout",
                   std::to_string((std::min(left, k_longest_timeout) + k_timeout_margin).count()));
}

enum Fact : std::size_t {
  now_us,
  is_read_only,
  backend_pid,
  server_version,
  started_us,
  schema_version,
  most_connections,  // this and the next only in the first read
  has_own_channel
};

constexpr char k_stored_version[] = "(SELECT max(version) FROM klock.version)";

// Unlike a plain query, EXECUTE takes its snapshot before it locks its tables. So a read locks them first:
// 1. The read takes a snapshot, and waits behind an ALTER TABLE or a TRUNCATE that rewrites the entries.
// 2. The new table is empty in that snapshot, so a held lock looks free.
// A write is safe, as it fails without the rows that it replaces.
constexpr char k_lock_tables[] = "SELECT FROM klock.locks, klock.entries WHERE false";

constexpr char k_connection_limit[] =
    ", least(current_setting('max_connections')::int, "
    "(SELECT nullif(rolconnlimit, -1) FROM pg_roles WHERE rolname = session_user), "
    "(SELECT nullif(datconnlimit, -1) FROM pg_database WHERE datname = current_database()))";

// With application_name_add_host, PgBouncer appends the client's address to the name.
constexpr char k_our_sessions[] =
    " FROM pg_stat_get_activity(NULL) AS other, pg_stat_get_activity(pg_backend_pid()) AS own "
    "WHERE split_part(other.application_name, ' - ', 1) = 'klock' AND other.usesysid = own.usesysid";
// The places of a pool all ask at about the same time.
constexpr Duration k_count_life = Milliseconds(500);

// The holds may be in a table that somebody has renamed for a moment. An empty table in its place would free
// their locks.
constexpr char k_lacks_only_entries[] =
    "(SELECT array_agg(relname::text) = '{locks}' FROM pg_class "
    "WHERE relnamespace = to_regnamespace('klock') AND relname IN ('locks', 'entries'))";

Unexpected<Error> missing_entries() {
  return failure(ErrorKind::not_ready, "the table klock.entries is missing, so the holds are unknown",
                 FixedHint{"put the table back, or run the SQL of ", "doctor --sql", " while no job runs"});
}

// No grant helps against a policy.
void advise_on_rights(Error& refusal) {
  const bool is_policy = refusal.what.find("row-level security") != std::string::npos;
  refusal.hint = is_policy ? k_no_row_security : k_rights_hint;
}

std::string plan_name(std::size_t index) {
  return "klock_" + std::to_string(index);
}

}  // namespace

void Database::allow_stale_reads(std::function<void(const Error&)> on_stale_read) {
  on_stale_read_ = std::move(on_stale_read);
}

std::string Database::facts_with(std::string_view version) const {
  return std::string("SELECT ") + k_now_us + ", " +
         (shares_read_only_sessions_ ? k_is_set_up_read_only : k_is_read_only) +
         ", pg_backend_pid(), current_setting('server_version_num'), "
         "(extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint, " +
         std::string(version);
}

bool Database::may_prepare() const {
  return can_prepare_ && !is_pooled_ && connection_.is_open() && !has_prepared() &&
         request_time_ < k_near_server;
}

void Database::prepare(std::vector<Statement> statements, Limits limits) {
  statements.insert(statements.end(), {{facts_with(k_stored_version)}, {k_lock_tables}});
  std::vector<Statement> commands;
  std::vector<std::string> texts;
  for (const Statement& statement : statements) {
    commands.push_back({"PREPARE " + plan_name(texts.size()) + " AS " + statement.sql});
    texts.push_back(statement.sql);
  }
  can_prepare_ = run_once(commands, limits).has_value();
  if (!can_prepare_) return;
  prepared_ = std::move(texts);
  can_prepare_ = run_once(statements, limits).has_value();
}

Statement Database::with_plan(Statement statement) const {
  const auto found = std::find(prepared_.begin(), prepared_.end(), statement.sql);
  if (found == prepared_.end()) return statement;
  statement.sql = "EXECUTE " + plan_name(static_cast<std::size_t>(found - prepared_.begin()));
  for (std::size_t i = 1; i <= statement.values.size(); ++i)
    statement.sql += (i == 1 ? "($" : ", $") + std::to_string(i);
  if (!statement.values.empty()) statement.sql += ')';
  return statement;
}

Result<std::vector<Rows>> Database::run_once(std::vector<Statement> statements, Limits limits) {
  KLOCK_CHECK(target_);
  is_listening_ = is_listening();
  // A pooler would lend the listening session to other clients. Only a read shows whether there is one.
  const bool starts_listening =
      !listens_for_.empty() && !is_listening_ && !is_pooled_ && channel_ && connection_.is_open();
  if (!has_prepared()) prepared_.clear();
  for (Statement& statement : statements) statement = with_plan(std::move(statement));
  const char* const use_plans = prepared_.empty() ? "" : "; SET LOCAL plan_cache_mode = force_generic_plan";
  std::vector<Statement> queries{timeout_for(limits.deadline)};
  if (starts_listening) std::ranges::move(listen_on(*channel_, listens_for_), std::back_inserter(queries));
  // The mode of a transaction must be set before its first query.
  statements.insert(statements.begin() + (statements.front().sql == k_read_write ? 1 : 0), queries.begin(),
                    queries.end());
  statements.insert(statements.begin(), {std::string(k_settings) + (has_jit_ ? k_no_jit : "") + use_plans});
  sent_ = BootClock::now();
  if (!connection_.is_open()) connected_at_ = sent_;
  KLOCK_TRY(results, connection_.run(statements, limits.deadline, limits.interrupt));
  if (!results) return failure(ErrorKind::unreachable, "interrupted");
  request_time_ = BootClock::now() - sent_;
  is_listening_ = is_listening_ || starts_listening;
  return *std::move(results);
}

// A server that is starting or has no free connection is tried until the deadline. So is a statement that the
// server has rolled back, and with `may_repeat` one that was sent over a connection that had broken.
Result<std::vector<Rows>> Database::run(const std::vector<Statement>& statements, bool may_repeat,
                                        Limits limits) {
  std::optional<Error> earlier;
  for (Backoff pauses(Milliseconds(20), Milliseconds(500));;) {
    auto results = run_once(statements, limits);
    if (results) return results;
    // A pooler that hides itself has given us another session, or somebody has altered a table.
    const bool lacks_plan =
        connection_.sqlstate() == k_no_such_plan || connection_.sqlstate() == k_outdated_plan;
    if (lacks_plan && !std::exchange(prepared_, {}).empty()) {
      can_prepare_ = false;
      continue;
    }
    if (was_lost() && std::exchange(may_repeat, false)) continue;
    // A try that the deadline has cut short says less than the one before.
    if (earlier && BootClock::now() >= limits.deadline) return Unexpected(*std::move(earlier));
    const auto longest = static_cast<std::uint64_t>(pauses.next().count());
    const Instant again = BootClock::now() + Duration(longest / 2 + random_below(longest));
    const bool is_lasting =
        connection_.sqlstate() == k_read_only_state || connection_.sqlstate() == k_no_such_table;
    if (results.error().kind != ErrorKind::not_ready || was_lost() || is_lasting ||
        again >= limits.deadline || !sleep_until(again, limits.interrupt))
      return results;
    earlier = std::move(results).error();
  }
}

// Runs the query for the facts, which end in `version`, and then `others`, in one transaction. Returns the
// results of these statements alone.
Result<std::vector<Rows>> Database::run_with_facts(const std::string& version, std::vector<Statement> others,
                                                   Limits limits) {
  others.insert(others.begin(), Statement{});
  for (;;) {
    others.front() = {facts_with(version)};
    KLOCK_TRY(results, run(others, true, limits));
    results.erase(results.begin(), results.end() - static_cast<std::ptrdiff_t>(others.size()));
    const Row& facts = results.front().at(0);
    is_pooled_ =
        connection_.is_open() && connection_.login_facts().backend_pid != number_at(facts, backend_pid);
    // Another client of the pool may have left this session read-only.
    if (is_pooled_ && facts.at(is_read_only) == "t" && !std::exchange(shares_read_only_sessions_, true))
      continue;
    KLOCK_CHECK(check_server(facts));
    return results;
  }
}

Status Database::check_server(const Row& facts) {
  has_jit_ = number_at(facts, server_version) >= k_first_with_jit;
  can_prepare_ = can_prepare_ && number_at(facts, server_version) >= k_first_with_plan_cache_mode;
  if (number_at(facts, schema_version) > k_schema_version)
    return failure(ErrorKind::protocol,
                   "the schema klock has version " + facts.at(schema_version) +
                       ", and this klock knows only " + std::to_string(k_schema_version),
                   "upgrade klock on this host");
  if (facts.at(is_read_only) != "t") return {};
  // After a failover the host's name may lead to another server.
  connection_.close();
  const Error stale = meaning_of({k_read_only_state, {}});
  if (!on_stale_read_) return Unexpected(stale);
  on_stale_read_(stale);
  return {};
}

Result<Snapshot> Database::read_unchecked(const Statement& query, Limits limits, Answer size) {
  const std::string first_facts =
      max_connections_ ? "" : std::string(k_connection_limit) + ", " + k_has_own_channel;
  std::vector<Statement> statements = size == Answer::large ? through_cursor(query) : std::vector{query};
  if (has_prepared()) statements.insert(statements.begin(), Statement{k_lock_tables});
  KLOCK_TRY(results, run_with_facts(k_stored_version + first_facts, std::move(statements), limits));
  if (size == Answer::large) results.pop_back();
  const Row& facts = results.front().at(0);
  if (!max_connections_) {
    max_connections_ = static_cast<std::size_t>(number_at(facts, most_connections));
    channel_ = facts.at(has_own_channel) == "t" ? Channel::own : Channel::common;
  }
  lacks_schema_ = false;
  return Snapshot{std::move(results.back()), Time(number_at(facts, now_us)), sent_, BootClock::now(),
                  Time(number_at(facts, started_us))};
}

Result<Snapshot> Database::read(const Statement& query, Limits limits, Answer size) {
  auto snapshot = read_unchecked(query, limits, size);
  if (snapshot) return snapshot;
  if (connection_.sqlstate() == k_forbidden) advise_on_rights(snapshot.error());
  if (connection_.sqlstate() == k_no_such_column) KLOCK_CHECK(check_version(limits));
  if (connection_.sqlstate() != k_no_such_table) return snapshot;
  const std::string exist = "to_regclass('klock.entries') IS NOT NULL, " + std::string(k_lacks_only_entries) +
                            ", to_regclass('klock.version') IS NOT NULL";
  KLOCK_TRY(results, run_with_facts("0, " + exist, {}, limits));
  const Row& facts = results.front().at(0);
  const Snapshot nothing{{}, Time(number_at(facts, now_us)), sent_, BootClock::now()};
  if (facts.back() == "t") KLOCK_CHECK(check_version(limits));
  if (facts.at(schema_version + 2) == "t") return missing_entries();
  lacks_schema_ = facts.at(schema_version + 1) != "t";
  if (lacks_schema_) return nothing;
  // Another client has just created the schema, or somebody has dropped one of its tables.
  snapshot = read_unchecked(query, limits, size);
  if (snapshot || connection_.sqlstate() != k_no_such_table) return snapshot;
  KLOCK_CHECK(create_schema(limits));
  return read_unchecked(query, limits, size);
}

std::size_t Database::count_sessions(Limits limits) {
  if (BootClock::now() < next_count_) return sessions_;
  const auto results = run_once({Statement{std::string("SELECT count(*)") + k_our_sessions}}, limits);
  sessions_ = results ? static_cast<std::size_t>(number_at(results->back().at(0), 0)) : 0;
  next_count_ = BootClock::now() + k_count_life;
  return sessions_;
}

// The server shows the last query of an idle session, and this query matches its own pattern.
std::pair<std::size_t, std::size_t> Database::count_as_observer(Limits limits) {
  const std::string counts =
      "SELECT count(*), count(*) FILTER (WHERE other.query LIKE '%klock observer%' "
      "AND other.backend_start < own.backend_start)";
  const auto results = run_once({Statement{counts + k_our_sessions}}, limits);
  if (!results) return {};
  const Row& row = results->back().at(0);
  return {static_cast<std::size_t>(number_at(row, 0)), static_cast<std::size_t>(number_at(row, 1))};
}

Status Database::check_version(Limits limits) {
  KLOCK_CHECK(run_with_facts(k_stored_version, {}, limits));
  return {};
}

// The read before has found the server writable. But a pooler may choose another session for the write, which
// another client has left read-only.
std::vector<Statement> Database::as_write(std::vector<Statement> statements) const {
  if (is_pooled_) statements.insert(statements.begin(), Statement{k_read_write});
  return statements;
}

// Simultaneous CREATE ... IF NOT EXISTS commands fail, so the first runs take turns. CREATE SCHEMA needs a
// right on the database even if the schema exists, which a user who was given the schema does not have.
Status Database::create_schema(Limits limits) {
  const Statement look{
      "SELECT to_regnamespace('klock') IS NULL, nullif(pg_get_userbyid(datdba), current_user), " +
      std::string(k_publishes_new_tables) + ", " + k_lacks_only_entries +
      " FROM pg_database WHERE datname = current_database()"};
  KLOCK_TRY(found, run({look}, true, limits));
  const Row& facts = found.back().at(0);
  if (facts.at(2) == "t") return failure(ErrorKind::refused, k_published, k_published_hint);
  if (facts.at(3) == "t") return missing_entries();
  const std::string_view schema = facts.at(0) == "t" ? k_create_schema : std::string_view();
  // The owner of the database makes its backups, and pg_dump fails at a schema that it may not read.
  const std::string grants = facts.at(1).empty() ? "" : grants_for(facts.at(1));
  // The number is "klock" in ASCII. Reading pg_namespace makes the session notice what was created meanwhile.
  const Statement create{"SELECT pg_advisory_xact_lock(461380281195); SELECT FROM pg_namespace LIMIT 1; " +
                         std::string(schema) + std::string(create_tables()) + grants};
  auto created = run(as_write({create}), true, limits);
  if (created) return {};
  if (connection_.sqlstate() != k_forbidden) return Unexpected(std::move(created).error());
  return failure(ErrorKind::refused, "klock's tables are missing, and this user may not create them",
                 k_rights_hint);
}

// The server has just answered a read, so its silence is no proof of an outage.
Result<Rows> Database::write(const Statement& statement, Commit commit, Limits limits) {
  auto rows = write_or_create(statement, commit, limits);
  if (rows || rows.error().kind != ErrorKind::unreachable || BootClock::now() < limits.deadline) return rows;
  // A former primary may wait for the standby that has replaced it.
  forget_host();
  return Unexpected(
      Error{ErrorKind::not_ready, "the server has answered, but has not confirmed a write in time",
            FixedHint{"is the network down, its synchronous standby unreachable, or its disk slow? ",
                      "doctor", " may tell"},
            rows.error().was_in_progress});
}

Result<Rows> Database::write_or_create(const Statement& statement, Commit commit, Limits limits) {
  const std::vector<Statement> statements =
      as_write({{commit == Commit::durable ? k_durable : k_lazy}, statement});
  // If the creation fails, another client may have created the tables, so the write is tried all the same.
  const Status created = std::exchange(lacks_schema_, false) ? create_schema(limits) : Status();
  if (!created && is_transient(created.error().kind)) return Unexpected(created.error());
  auto results = run(statements, false, limits);
  if (results) return std::move(results->back());
  const std::string_view state = connection_.sqlstate();
  if (!created && (state == k_no_such_table || state == k_no_such_schema)) return Unexpected(created.error());
  if (state == k_forbidden) advise_on_rights(results.error());
  if (state != k_no_such_table) return Unexpected(std::move(results).error());
  KLOCK_CHECK(create_schema(limits));
  KLOCK_TRY(again, run(statements, false, limits));
  return std::move(again.back());
}

void Database::forget_host() {
  disconnect();
  if (target_) (*target_)->first_host = 0;
}

void Database::listen_for(const std::string& id) {
  if (std::exchange(listens_for_, id) != id) is_listening_ = false;
}

void Database::stop_listening(Limits limits) {
  const bool was_listening = is_listening();
  listen_for({});
  if (was_listening && !run_once({Statement{"UNLISTEN *"}}, limits)) disconnect();
}

Result<Wake> Database::wait(Instant until, Interrupt interrupt) {
  return connection_.wait({&listens_for_, 1}, until, interrupt);
}

}  // namespace klock::postgres
