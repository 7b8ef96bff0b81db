// SPDX-License-Identifier: MIT
#include "store/postgres/wire/connection.hpp"

#include "store/postgres/wire/errors.hpp"
#include "store/postgres/wire/tls_peer.hpp"

#include <libpq-fe.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>

namespace klock::postgres {
namespace {

constexpr Duration k_longest_owed_wait = std::chrono::milliseconds(250);

using OwnedResult = std::unique_ptr<PGresult, void (*)(PGresult*)>;
template <class T>
using OwnedMemory = std::unique_ptr<T, void (*)(void*)>;

ino_t inode_of(int fd) {
  struct stat status {};
  return fstat(fd, &status) == 0 && S_ISSOCK(status.st_mode) ? status.st_ino : 0;
}

Status append_statement(PGconn* connection, const Statement& statement, std::string& query) {
  std::string_view rest = statement.sql;
  while (!statement.values.empty() && rest.find('$') != rest.npos) {
    query += rest.substr(0, rest.find('$'));
    rest.remove_prefix(rest.find('$') + 1);
    std::size_t number = 0;
    const char* const end = std::from_chars(rest.data(), rest.data() + rest.size(), number).ptr;
    if (end == rest.data()) {
      query += '$';
      continue;
    }
    rest.remove_prefix(static_cast<std::size_t>(end - rest.data()));
    if (number == 0 || number > statement.values.size())
      return failure(ErrorKind::internal, "a statement has no value for $" + std::to_string(number));
    const std::string& value = statement.values[number - 1];
    const OwnedMemory<char> literal(PQescapeLiteral(connection, value.data(), value.size()), PQfreemem);
    if (!literal || value.find('\0') != value.npos)
      return failure(ErrorKind::internal, "a value cannot be written in SQL");
    query += literal.get();
  }
  query.append(rest).append("\n;");  // the statement may end in a comment
  return {};
}

Rows rows_of(const PGresult* result) {
  Rows rows;
  for (int line = 0; line < PQntuples(result); ++line) {
    Row& row = rows.emplace_back();
    for (int column = 0; column < PQnfields(result); ++column)
      row.emplace_back(PQgetvalue(result, line, column));
  }
  return rows;
}

std::string error_field(const PGresult* result, int field) {
  const char* const text = PQresultErrorField(result, field);
  return text != nullptr ? text : "";
}

// If its wait for a synchronous standby is cancelled, a commit succeeds with only a warning. The server may
// translate the warning, so it is recognised by the function that sends it.
void note_unreplicated(void* is_unreplicated, const PGresult* notice) {
  if (error_field(notice, PG_DIAG_SOURCE_FUNCTION) == "SyncRepWaitForLSN")
    *static_cast<bool*>(is_unreplicated) = true;
}

// A full pool or a locked table delays the answer. Other hosts may well get their locks meanwhile.
Error silence_after_login() {
  return {ErrorKind::not_ready, "the server has accepted the login, but has not answered in time",
          "is its pool full, or are klock's tables locked?"};
}

}  // namespace

Result<std::optional<std::vector<Rows>>> Connection::run(std::span<const Statement> statements,
                                                         Instant deadline, Interrupt interrupt) {
  const SoleUse use(user_);
  drop_owed_answer(deadline, interrupt);
  sqlstate_.clear();
  was_lost_ = is_unreplicated_ = false;
  const bool was_open = is_open();
  if (Io<void> opened = was_open ? Io<void>() : open(deadline, interrupt); !opened) {
    if (opened.error().cause == Cause::interrupted) return std::nullopt;
    return Unexpected(std::move(opened.error().error));
  }
  std::string query;
  for (const Statement& statement : statements)
    KLOCK_CHECK(append_statement(handle_.get(), statement, query));

  Io<std::vector<Rows>> results = exchange(query, deadline, interrupt);
  // The end of a job interrupts a renewal, and the release that follows should not have to log in again.
  if (!results && results.error().cause == Cause::interrupted && PQflush(handle_.get()) == 0)
    return std::nullopt;
  // A connection is idle unless it is broken, still owes an answer, or is within a transaction.
  if (PQtransactionStatus(handle_.get()) != PQTRANS_IDLE || sqlstate_ == k_read_only_state) close();
  if (results) return *std::move(results);
  Fault& why = results.error();
  if (why.cause == Cause::interrupted) return std::nullopt;
  if (why.cause == Cause::timeout && !was_open) why.error = silence_after_login();
  why.error.was_in_progress = why.cause == Cause::timeout && progress_.goes_on();
  // A pooler without a server accepts each login, and then hangs up with 08P01.
  was_lost_ =
      why.cause == Cause::closed && is_transient(why.error.kind) && (was_open || sqlstate_ != "08P01");
  return Unexpected(std::move(why.error));
}

// Reads the answer to an interrupted request, or closes the connection if that answer does not come soon.
void Connection::drop_owed_answer(Instant deadline, Interrupt interrupt) {
  if (!is_open() || PQtransactionStatus(handle_.get()) != PQTRANS_ACTIVE) return;
  const Instant now = BootClock::now();
  static_cast<void>(read_answer(now + std::min(k_longest_owed_wait, (deadline - now) / 4), interrupt));
  if (PQtransactionStatus(handle_.get()) != PQTRANS_IDLE) close();
}

// libpq's target_session_attrs goes by what the login announces, which a pooler may remember from before a
// failover. A pooler also accepts logins while its server is down.
Io<Handle> Connection::check_primary(Handle handle, Instant deadline, Interrupt interrupt) {
  handle_ = std::move(handle);
  auto answer = exchange(std::string("SELECT ") + k_is_read_only, deadline, interrupt);
  Handle checked = std::exchange(handle_, nullptr);
  sqlstate_.clear();
  if (!answer && answer.error().cause == Cause::timeout) answer.error().error = silence_after_login();
  KLOCK_TRY(results, std::move(answer));
  if (results == std::vector<Rows>{Rows{Row{"f"}}}) return checked;
  Error error = meaning_of({k_read_only_state, {}});
  error.hint = "no host of the URL accepts writes now";
  return Unexpected(Fault{Cause::final, std::move(error)});
}

Io<void> Connection::open(Instant deadline, Interrupt interrupt) {
  close();
  progress_ = {};
  const auto check = [&](Handle handle, Instant until) {
    return check_primary(std::move(handle), until, interrupt);
  };
  KLOCK_TRY(handle, log_in(*target_, check, deadline, interrupt));
  handle_ = std::move(handle);
  progress_.note_answer();
  PQsetNoticeReceiver(handle_.get(), note_unreplicated, &is_unreplicated_);
  owner_ = getpid();
  socket_inode_ = inode_of(PQsocket(handle_.get()));
  return {};
}

Io<std::vector<Rows>> Connection::exchange(const std::string& query, Instant deadline, Interrupt interrupt) {
  PGconn* const connection = handle_.get();
  if (PQsendQuery(connection, query.c_str()) != 1) return broken();
  while (PQflush(connection) == 1) KLOCK_CHECK(receive(POLLIN | POLLOUT, deadline, interrupt));
  return read_answer(deadline, interrupt);
}

Io<std::vector<Rows>> Connection::read_answer(Instant deadline, Interrupt interrupt) {
  PGconn* const connection = handle_.get();
  std::vector<Rows> results;
  std::optional<Error> error;
  for (;;) {
    while (PQisBusy(connection) == 1) {
      Io<void> received = receive(POLLIN, deadline, interrupt);
      // A server that ends a session says why before it hangs up.
      if (!received && error && received.error().cause == Cause::closed) received.error().error = *error;
      if (!received) return Unexpected(std::move(received).error());
    }
    const OwnedResult result(PQgetResult(connection), PQclear);
    if (!result) break;
    const ExecStatusType status = PQresultStatus(result.get());
    if (status == PGRES_TUPLES_OK || status == PGRES_COMMAND_OK) {
      results.push_back(rows_of(result.get()));
    } else if (status != PGRES_EMPTY_QUERY && !error) {
      sqlstate_ = error_field(result.get(), PG_DIAG_SQLSTATE);
      if (sqlstate_.empty()) return broken();  // libpq has made this error up
      error = meaning_of({sqlstate_, error_field(result.get(), PG_DIAG_MESSAGE_PRIMARY)});
    } else if (status != PGRES_EMPTY_QUERY && status != PGRES_FATAL_ERROR) {
      return broken();
    }
  }
  if (error) return Unexpected(Fault{Cause::final, *std::move(error)});
  if (is_unreplicated_)
    return fault(Cause::closed, ErrorKind::not_ready, "the synchronous standby has not confirmed the change",
                 "is it running?");
  return results;
}

// Waits for one of `events`, and hands libpq what has arrived. Faults: interrupted, timeout, closed.
Io<void> Connection::receive(short events, Instant deadline, Interrupt interrupt) {
  PGconn* const connection = handle_.get();
  if (PQsocket(connection) < 0) return broken();
  const Ready ready = has_unread_tls(connection)
                          ? Ready::descriptor
                          : wait_ready(PQsocket(connection), events, deadline, interrupt);
  if (ready == Ready::interrupted) return interrupted_fault();
  if (ready == Ready::timeout) return timeout_fault();
  if (PQconsumeInput(connection) != 1) return broken();
  progress_.note_answer();
  return {};
}

Unexpected<Fault> Connection::broken() const {
  return Unexpected(Fault{Cause::closed, meaning_of_report(PQerrorMessage(handle_.get()), true)});
}

Result<Wake> Connection::wait(std::span<const std::string> payloads, Instant until, Interrupt interrupt) {
  const SoleUse use(user_);
  if (!is_open()) return sleep_until(until, interrupt) ? Wake::timeout : Wake::interrupted;
  for (bool is_late = false;;) {
    bool is_meant = false;
    while (const OwnedMemory<PGnotify> notification{PQnotifies(handle_.get()), PQfreemem})
      is_meant |= std::find(payloads.begin(), payloads.end(), notification->extra) != payloads.end();
    if (is_meant) return Wake::changed;
    if (is_late) return Wake::timeout;  // a stream of other notifications must not keep us here
    const Io<void> received = receive(POLLIN, until, interrupt);
    is_late = BootClock::now() >= until;
    if (received) continue;
    if (received.error().cause == Cause::interrupted) return Wake::interrupted;
    if (received.error().cause == Cause::timeout) return Wake::timeout;
    close();
    return Wake::changed;
  }
}

bool Connection::is_open() const {
  return handle_ && owner_ == getpid();
}

void Connection::close() {
  const SoleUse use(user_);
  // Closing a socket with an unread notification would reset the connection, which the server logs.
  if (is_open() && PQsocket(handle_.get()) >= 0) PQconsumeInput(handle_.get());
  if (!handle_ || is_open()) return handle_.reset();
  // PQfinish() would end the session of the process that we were forked from, so libpq's memory is abandoned.
  // This process may have closed the descriptor already, and given its number to something else.
  const int socket = PQsocket(handle_.release());
  if (inode_of(socket) == socket_inode_) ::close(socket);
}

LoginFacts Connection::login_facts() const {
  PGconn* const connection = handle_.get();
  const std::string_view address = PQhostaddr(connection);
  return {.stays_on_host = address.empty() || address.starts_with("127.") || address == "::1",
          .encrypted = PQsslInUse(connection) == 1,
          .used_password = PQconnectionUsedPassword(connection) == 1,
          .backend_pid = PQbackendPID(connection)};
}

}  // namespace klock::postgres
