// SPDX-License-Identifier: MIT
#include "store/postgres/wire/connection.hpp"
#include "store/postgres/wire/errors.hpp"
#include "support/postgres_server.hpp"
#include "support/redis_server.hpp"
#include "util/fd.hpp"

#include <gtest/gtest.h>

#include <sys/eventfd.h>
#include <sys/wait.h>

namespace klock::postgres {
namespace {

using test::PostgresServer;
using test::soon;

// The first value of the last statement, or the error.
std::string answer_to(Connection& connection, const std::vector<Statement>& statements,
                      Instant deadline = soon()) {
  const auto results = connection.run(statements, deadline, {});
  if (!results) return results.error().what;
  const Rows& rows = results->value().back();
  return rows.empty() ? "" : rows[0][0];
}

Instant in_a_moment() {
  return BootClock::now() + std::chrono::milliseconds(100);
}

TEST(PostgresConnection, RunsStatementsAsOneTransactionWithLiteralValues) {
  const PostgresServer server;
  Connection connection(server.target());
  const std::string odd = "it's \\ $2 \xc3\xa4'; --";
  const std::vector<Statement> statements{{"CREATE TEMP TABLE t (a text) -- a comment"},
                                          {"INSERT INTO t VALUES ($1), ($2), (NULL)", {odd, "7"}},
                                          {"SELECT a, $$x$$, $1::bigint + 1 FROM t", {"41"}}};
  EXPECT_EQ(connection.run(statements, soon(), {}).value().value(),
            (std::vector<Rows>{{}, {}, {{odd, "x", "42"}, {"7", "x", "42"}, {"", "x", "42"}}}));

  EXPECT_EQ(answer_to(connection, {{"DELETE FROM t"}, {"SELECT 1/0"}}),
            "the server answered: division by zero (22012)");
  EXPECT_EQ(connection.sqlstate(), "22012");
  EXPECT_TRUE(connection.is_open() && !connection.was_lost());
  EXPECT_EQ(answer_to(connection, {{"SELECT count(*) FROM t"}}), "3");
  EXPECT_EQ(connection.sqlstate(), "");
  EXPECT_EQ(answer_to(connection, {{"SELECT $1", {std::string("a\0b", 3)}}}),
            "a value cannot be written in SQL");

  const std::string large(3 << 20, 'x');
  EXPECT_TRUE(answer_to(connection, {{"SELECT $1", {large}}}) == large);

  server.sql("CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0");
  Connection latin(PostgresServer::target_of(server.url("app", "latin")));
  EXPECT_EQ(answer_to(latin, {{"SELECT $1", {"\xe2\x82\xac"}}}), "\xe2\x82\xac");
}

TEST(PostgresConnection, KeepsDeadlinesAndInterruptsAndTellsWhenItIsLost) {
  PostgresServer server;
  Connection connection(server.target());
  EXPECT_EQ(answer_to(connection, {{"SHOW application_name"}}), "klock");
  server.freeze();
  for (const char* when : {"", " during the login"}) {
    EXPECT_EQ(answer_to(connection, {{"SELECT 1"}}, in_a_moment()),
              std::string("the server did not answer in time") + when);
    EXPECT_FALSE(connection.is_open() || connection.was_lost());
  }
  const Fd raised(eventfd(1, EFD_CLOEXEC));
  EXPECT_EQ(connection.run({}, k_never, {raised.get()}).value(), std::nullopt);
  server.thaw();

  EXPECT_EQ(answer_to(connection, {{"SELECT 1"}}), "1");
  server.restart();
  EXPECT_TRUE(is_transient(connection.run({{{"SELECT 1"}}}, soon(), {}).error().kind));
  EXPECT_TRUE(connection.was_lost());
  EXPECT_EQ(answer_to(connection, {{"SELECT 1"}}), "1");
  server.crash();
  EXPECT_EQ(answer_to(connection, {{"SELECT 1"}}), "the server closed the connection");
  EXPECT_TRUE(connection.was_lost());
  EXPECT_EQ(answer_to(connection, {{"SELECT 1"}}), "cannot connect: Connection refused");
  EXPECT_FALSE(connection.was_lost());
}

TEST(PostgresConnection, WakesForItsPayloadsAndWhenItBreaks) {
  PostgresServer server;
  Connection connection(server.target());
  const std::vector<std::string> mine{"a", "b"};
  EXPECT_EQ(connection.wait(mine, in_a_moment(), {}), Wake::timeout);
  answer_to(connection, {{"LISTEN c"}, {"NOTIFY c, 'b'"}});
  EXPECT_EQ(connection.wait(mine, Instant{}, {}), Wake::changed);
  server.sql("NOTIFY c, 'other'");
  EXPECT_EQ(connection.wait(mine, in_a_moment(), {}), Wake::timeout);
  server.sql("NOTIFY c, 'a'");
  EXPECT_EQ(connection.wait(mine, soon(), {}), Wake::changed);
  server.stop();
  EXPECT_EQ(connection.wait(mine, soon(), {}), Wake::changed);
  EXPECT_FALSE(connection.is_open());
}

TEST(PostgresConnection, AForkedChildUsesASessionOfItsOwn) {
  const PostgresServer server;
  Connection connection(server.target());
  const std::vector<Statement> which{{"SELECT pg_backend_pid()"}};
  const std::string ours = answer_to(connection, which);
  const pid_t child = fork();
  if (child == 0) {
    const bool is_other =
        !connection.is_open() && answer_to(connection, which) != ours && connection.is_open();
    connection.close();
    _exit(is_other ? 0 : 1);
  }
  int status = -1;
  waitpid(child, &status, 0);
  EXPECT_EQ(status, 0);
  EXPECT_EQ(answer_to(connection, which), ours);
}

TEST(PostgresConnection, OfSeveralHostsItTakesTheWritableOne) {
  const PostgresServer read_only({"default_transaction_read_only=on"});
  PostgresServer writable;
  const auto host = [](std::uint16_t port) { return "127.0.0.1:" + std::to_string(port); };
  Connection connection(PostgresServer::target_of("postgres://app@" + host(test::free_port()) + "," +
                                                  host(read_only.port()) + "," + host(writable.port()) +
                                                  "/app"));
  EXPECT_EQ(answer_to(connection, {{"SHOW port"}}), std::to_string(writable.port()));
  connection.close();
  writable.crash();
  EXPECT_EQ(connection.run({}, soon(), {}).error().kind, ErrorKind::not_ready);

  Connection single(read_only.target());
  EXPECT_EQ(answer_to(single, {{"CREATE SCHEMA s"}}), "the server is a standby, or read-only");
  EXPECT_FALSE(single.is_open());
}

TEST(PostgresErrors, AServerThatAnswersIsNeverUnreachable) {
  for (const char* const sqlstate :
       {"53300", "53100", "57P01", "57P03", "57014", "25006", "40001", "40P01", "55P03", "08P01"})
    EXPECT_EQ(meaning_of({sqlstate, "translated"}).kind, ErrorKind::not_ready) << sqlstate;
  for (const char* const sqlstate : {"28P01", "28000", "3D000", "42501"})
    EXPECT_EQ(meaning_of({sqlstate, "translated"}).kind, ErrorKind::refused) << sqlstate;
}

TEST(PostgresErrors, OfTwoAttemptsTheMoreTellingErrorCounts) {
  const std::string start = "connection to server at \"h\", port 5432 failed: ";
  const std::string hba =
      start + "FATAL:  28000: no pg_hba.conf entry\nLOCATION:  ClientAuthentication, auth.c:1\n";
  const std::string password = start + "SCHWERWIEGEND:  28P01: falsch\n";
  EXPECT_EQ(server_error_in(hba + password).value().sqlstate, "28P01");
  EXPECT_EQ(server_error_in(password + hba).value().sqlstate, "28P01");
  EXPECT_EQ(server_error_in(hba).value().message, "no pg_hba.conf entry");
  EXPECT_FALSE(server_error_in(start + "Connection refused\n"));
}

}  // namespace
}  // namespace klock::postgres
