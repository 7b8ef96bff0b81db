// SPDX-License-Identifier: MIT
// What the errors of a PostgreSQL server, a pooler and libpq mean, in klock's words. Everything here is pure.
// Only a server that gives no answer is `unreachable`, because --if-unavailable then goes on without it.
#pragma once

#include "util/result.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace klock::postgres {

// The SQLSTATE with which a standby, or a session that may not write, refuses a write.
inline constexpr char k_read_only_state[] = "25006";

struct ServerError {
  std::string sqlstate;
  std::string message;  // untrusted text
};

Error meaning_of(const ServerError& error);

// Finds the server's error in libpq's verbose report of a failed login. With sslmode=prefer or allow the
// report covers two attempts, and the more telling error is returned.
std::optional<ServerError> server_error_in(std::string_view report);

// The meaning of a report without a server's error. `had_contact` says that the socket was connected.
Error meaning_of_report(std::string_view report, bool had_contact);

Error missing_password();
Error not_postgres(std::string_view other = {});  // `other` is the protocol that the server speaks, if known

}  // namespace klock::postgres
