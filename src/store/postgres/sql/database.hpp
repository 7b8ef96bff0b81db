// SPDX-License-Identifier: MIT
// Runs one statement on klock's tables, as a transaction of its own. It sets what the role's defaults must
// not decide, creates the schema for the first write, refuses a standby and a newer schema, and repeats what
// is safe to repeat. Notifications and prepared plans only save time, and are not used behind a pooler.
#pragma once

#include "store/postgres/sql/fixed_text.hpp"
#include "store/rules/driver/backend.hpp"

#include <functional>

namespace klock::postgres {

using rules::Limits;
using rules::Time;

// The result of a read, and when the read was made; see rules::Record.
struct Snapshot {
  Rows rows;
  Time now{};
  Instant sent{};
  Instant received{};
  Time up_since{};
};

// What make_target() has returned. With an error, each call of a Database fails with that error.
using MadeTarget = Result<std::shared_ptr<const Target>>;

enum class Commit { lazy, durable };
// A `large` answer may not fit into the socket's buffers. The server then finishes the query before it sends
// the answer, so that a client that is frozen meanwhile keeps no snapshot and no lock on a table.
enum class Answer { small, large };

// One thread at a time may use it. Each call returns by its deadline; an interrupted call fails as
// unreachable.
class Database {
 public:
  explicit Database(const MadeTarget& target) : target_(target), connection_(target.value_or(nullptr)) {}

  // Without klock's schema there are no rows, and nothing is created. Errors: not_ready if the schema has
  // lost its table of entries.
  Result<Snapshot> read(const Statement& query, Limits limits, Answer size = Answer::small);
  // Precondition: a read has succeeded, which checks the server and the schema. Errors: refused if the schema
  // is missing and this user may not create it.
  Result<Rows> write(const Statement& statement, Commit commit, Limits limits);
  // Whether the last call has failed because the connection broke, so that the statement may have run.
  bool was_lost() const { return connection_.was_lost(); }

  // Whether prepare() would help: the session is ours, has prepared nothing yet, and the server is near.
  bool may_prepare() const;
  // Plans the statements, by running them. Later statements with the same SQL use these plans. Best effort.
  void prepare(std::vector<Statement> statements, Limits limits);
  bool has_prepared() const { return !prepared_.empty() && connection_.is_open(); }

  // See LockStore::allow_stale_reads().
  void allow_stale_reads(std::function<void(const Error&)> on_stale_read);

  // See rules::Backend. `id` consists of hexadecimal digits.
  void listen_for(const std::string& id);
  void stop_listening(Limits limits);  // disconnects if that fails
  bool is_listening() const { return is_listening_ && connection_.is_open(); }
  Result<Wake> wait(Instant until, Interrupt interrupt);
  Connection& connection() { return connection_; }  // for queries that do not concern klock's tables
  bool is_connected() const { return connection_.is_open(); }
  void disconnect() { connection_.close(); }
  // Disconnects. The next login chooses the host as a new run would.
  void forget_host();
  bool lacks_schema() const { return lacks_schema_; }  // as the last read has found
  bool is_pooled() const { return is_pooled_; }        // as the last read has found
  Duration request_time() const { return request_time_; }
  Instant connected_at() const { return connected_at_; }  // when the last login began
  // The lowest of the limits of the server, the role and the database; 0 until a read has found the tables.
  std::size_t max_connections() const { return max_connections_.value_or(0); }
  // How many sessions of klock our role has, including this one. 0 after an error. The number may be half a
  // second old.
  std::size_t count_sessions(Limits limits);
  // That number, and how many of those sessions are older than ours and have made this call last.
  std::pair<std::size_t, std::size_t> count_as_observer(Limits limits);

 private:
  std::string facts_with(std::string_view version) const;
  Statement with_plan(Statement statement) const;
  std::vector<Statement> as_write(std::vector<Statement> statements) const;
  Result<std::vector<Rows>> run_once(std::vector<Statement> statements, Limits limits);
  Result<std::vector<Rows>> run(const std::vector<Statement>& statements, bool may_repeat, Limits limits);
  Result<std::vector<Rows>> run_with_facts(const std::string& version, std::vector<Statement> others,
                                           Limits limits);
  Result<Snapshot> read_unchecked(const Statement& query, Limits limits, Answer size);
  Result<Rows> write_or_create(const Statement& statement, Commit commit, Limits limits);
  Status check_server(const Row& facts);
  Status check_version(Limits limits);
  Status create_schema(Limits limits);

  const MadeTarget target_;
  Connection connection_;
  std::function<void(const Error&)> on_stale_read_;
  std::string listens_for_;
  std::optional<Channel> channel_;  // known once a read has found the tables
  bool is_listening_ = false;
  std::vector<std::string> prepared_;  // the SQL of the session's prepared statements
  bool can_prepare_ = true;
  bool has_jit_ = false;  // known after the first read
  bool is_pooled_ = false;
  bool shares_read_only_sessions_ = false;  // a read has met such a session behind a pooler
  bool lacks_schema_ = false;               // as the last read has found
  std::optional<std::size_t> max_connections_;
  Instant connected_at_{};
  std::size_t sessions_ = 0;
  Instant next_count_{};
  Instant sent_{};
  Duration request_time_{};  // of the last request
};

}  // namespace klock::postgres
