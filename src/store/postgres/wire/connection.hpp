// SPDX-License-Identifier: MIT
// One connection to a PostgreSQL server, which runs statements and waits for notifications under klock's
// deadlines and interrupts.
#pragma once

#include "lease/hold.hpp"
#include "store/postgres/wire/login.hpp"
#include "store/postgres/wire/progress.hpp"
#include "store/postgres/wire/target.hpp"
#include "util/threads/sole_use.hpp"

#include <sys/types.h>

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace klock::postgres {

// $1, $2, ... in `sql` stand for the values, as quoted literals; the statement casts them ($1::bigint).
// Without values the text is sent as it is. The server converts no value, but refuses bytes that are invalid
// in the database's encoding: only ASCII is safe everywhere. A value must not contain NUL.
struct Statement {
  std::string sql;
  std::vector<std::string> values = {};
};

using Row = std::vector<std::string>;  // NULL is ""
using Rows = std::vector<Row>;

// An SQL expression that is true on a standby, and in a session that may not write.
inline constexpr char k_is_read_only[] =
    "pg_is_in_recovery() OR current_setting('transaction_read_only') = 'on'";
// Likewise, but false if only a SET in this session forbids writes, as a pooler's previous client may have
// left behind. It takes longer, and needs the right to read pg_settings.
inline constexpr char k_is_set_up_read_only[] =
    "pg_is_in_recovery() OR current_setting('transaction_read_only') = 'on' AND NOT EXISTS (SELECT FROM "
    "pg_settings WHERE name = 'default_transaction_read_only' AND source = 'session' AND reset_val = 'off')";

// What the login has shown.
struct LoginFacts {
  bool stays_on_host = false;  // a Unix socket, or a loopback address
  bool encrypted = false;
  bool used_password = false;
  int backend_pid = 0;  // as announced at the login; a pooler makes it up
};

// One thread at a time may use a connection (SoleUse). It belongs to the process that has opened it: in the
// child of a fork(2) it counts as closed, nothing is sent over it, and the next run() opens another one. Its
// descriptor is close-on-exec, and it raises no SIGPIPE.
class Connection {
 public:
  explicit Connection(std::shared_ptr<const Target> target) : target_(std::move(target)) {}
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;
  ~Connection() { close(); }

  // Connects if necessary, and sends all statements as one simple query. The server reads the whole message
  // before it starts, and runs it as one transaction. So a frozen or cut-off klock cannot leave a transaction
  // or a row lock open, as it could with the extended protocol or a pipeline, provided that the results fit
  // into the socket's buffers.
  // Returns one Rows for each SQL command, or nullopt if interrupted. The connection is closed after a
  // timeout, and when the server turns out to be read-only, as its name may lead elsewhere by
  // now.
  Result<std::optional<std::vector<Rows>>> run(std::span<const Statement> statements, Instant deadline,
                                               Interrupt interrupt);

  // The SQLSTATE with which the server has failed the last run()'s statements, or "".
  std::string_view sqlstate() const { return sqlstate_; }
  // Whether the last run() failed because an established connection broke, or because a commit did not
  // reach the synchronous standby. Its statements may have run.
  bool was_lost() const { return was_lost_; }

  // Returns Wake::changed for a notification whose payload is one of `payloads`, including one that arrived
  // during run(), and when the connection breaks. Drops other notifications. Without an open connection it
  // only sleeps.
  Result<Wake> wait(std::span<const std::string> payloads, Instant until, Interrupt interrupt);

  bool is_open() const;
  void close();  // does not block

  LoginFacts login_facts() const;  // precondition: is_open()

 private:
  Io<Handle> check_primary(Handle handle, Instant deadline, Interrupt interrupt);
  Io<void> open(Instant deadline, Interrupt interrupt);
  Io<std::vector<Rows>> exchange(const std::string& query, Instant deadline, Interrupt interrupt);
  Io<std::vector<Rows>> read_answer(Instant deadline, Interrupt interrupt);
  void drop_owed_answer(Instant deadline, Interrupt interrupt);
  Io<void> receive(short events, Instant deadline, Interrupt interrupt);
  Unexpected<Fault> broken() const;

  const std::shared_ptr<const Target> target_;
  SoleUse::Owner user_;
  Handle handle_;
  Progress progress_;
  pid_t owner_ = 0;
  ino_t socket_inode_ = 0;
  std::string sqlstate_;
  bool was_lost_ = false;
  bool is_unreplicated_ = false;
};

}  // namespace klock::postgres
