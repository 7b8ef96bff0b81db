// SPDX-License-Identifier: MIT
#include "store/postgres/wire/errors.hpp"

#include "net/fault.hpp"
#include "util/text/split.hpp"
#include "util/text/unicode.hpp"

#include <climits>

namespace klock::postgres {
namespace {

constexpr std::size_t k_longest_quote = 200;
// libpq's own messages have the path of a file before their advice.
constexpr std::size_t k_longest_quote_of_libpq = PATH_MAX + k_longest_quote;

struct Meaning {
  std::string_view sqlstate;  // or its beginning
  std::string_view words;     // a part of the message; empty: any message
  ErrorKind kind;
  const char* what;
  FixedHint hint;
  bool quote = false;  // the message is shown too
};

constexpr const char* k_wrong_login = "the server did not accept the user or the password";
constexpr const char* k_check_login =
    "check them (URL, KLOCK_PASSWORD_FILE, password-file, PGPASSWORD or ~/.pgpass)";
constexpr const char* k_no_database = "the server has no such database";
constexpr const char* k_check_database = "check the name after the last '/' of the URL";
constexpr const char* k_read_only = "the server is a standby, or read-only";
constexpr const char* k_give_primary = "use the primary's address, or all hosts with commas between them";
constexpr const char* k_incomplete = "klock's tables are incomplete";
constexpr const char* k_is_restoring =
    "is a backup being restored? If not, drop the schema klock while no job runs";
constexpr const char* k_later = "try again later";
constexpr const char* k_see_log = "its log may tell why";
constexpr const char* k_no_backend = "the pooler cannot reach the server";
constexpr const char* k_is_running = "is PostgreSQL running behind it?";
constexpr const char* k_not_admitted = "the pooler does not let us in";
constexpr const char* k_check_provider =
    "compare the URL and this host's address with the provider's settings";
constexpr const char* k_wants_tls = "the pooler wants TLS";
constexpr const char* k_use_tls = "use sslmode=require or verify-full";

// The first match counts. A server may translate its messages, so each SQLSTATE also has a row without words.
// PgBouncer gives 08P01 for all its own errors, and does not translate them.
constexpr Meaning k_server_errors[] = {
    {"28P01", "", ErrorKind::refused, k_wrong_login, k_check_login},
    {"28000", "pg_hba.conf", ErrorKind::refused, "the server's pg_hba.conf does not let us in",
     "add a line for this host, user and database there; a hostssl line needs TLS", true},
    {"28000", "certificate", ErrorKind::refused, "the server wants another certificate from us",
     "pass one for this user with --tls-cert and --tls-key", true},
    {"28", "", ErrorKind::refused, "the server did not accept the login", "check the user in the URL", true},
    {"3D000", "", ErrorKind::refused, k_no_database, k_check_database},
    {"42501", "", ErrorKind::refused, "the server forbids it",
     FixedHint{"", "doctor", " shows which permissions are missing"}, true},
    // pg_restore drops klock's tables, creates them again, and adds their keys last.
    {"42P01", "", ErrorKind::not_ready, k_incomplete, k_is_restoring},
    {"42P10", "", ErrorKind::not_ready, k_incomplete, k_is_restoring},
    {"42P06", "", ErrorKind::not_ready, k_incomplete, k_is_restoring},
    {"42P07", "", ErrorKind::not_ready, k_incomplete, k_is_restoring},
    {"23505", "events_pkey", ErrorKind::not_ready, "the sequence of klock's log is behind its rows",
     "run SELECT setval('klock.events_id_seq', max(id)) FROM klock.events"},
    {"23505", "", ErrorKind::not_ready, k_incomplete, k_is_restoring},
    {"42P03", "", ErrorKind::not_ready, "an earlier request has left its cursor in the session", k_later},
    {"53300", "", ErrorKind::not_ready, "the server has too many connections",
     "raise max_connections or the role's limit there, or use a pooler"},
    {"53100", "", ErrorKind::not_ready, "the server's disk is full", "free some space there"},
    {"53", "", ErrorKind::not_ready, "the server is short of resources", k_see_log, true},
    {"57P03", "shutting down", ErrorKind::not_ready, "the server is shutting down", k_later},
    {"57P03", "", ErrorKind::not_ready, "the server is starting up, or accepts no connections now", k_later},
    {"57014", "", ErrorKind::not_ready, "the server cancelled the request",
     "is its statement_timeout too short?", true},
    {"57", "", ErrorKind::not_ready, "the server ended the connection", "is it restarting?", true},
    {k_read_only_state, "", ErrorKind::not_ready, k_read_only, k_give_primary},
    {"0A000", "recovery", ErrorKind::not_ready, k_read_only, k_give_primary},
    {"55000", "recovery", ErrorKind::not_ready, k_read_only, k_give_primary},
    {"55P03", "", ErrorKind::not_ready, "another session keeps klock's tables locked",
     "pg_locks shows which one"},
    {"55", "", ErrorKind::not_ready, "the server cannot do it now", k_later, true},
    {"40", "", ErrorKind::not_ready, "the request collided with another transaction", k_later},
    {"58", "", ErrorKind::not_ready, "the server has trouble with its system", k_see_log, true},
    {"08P01", "no such database", ErrorKind::refused, k_no_database, k_check_database},
    {"08P01", "authentication failed", ErrorKind::refused, k_wrong_login, k_check_login},
    {"08P01", "no such user", ErrorKind::refused, k_wrong_login, k_check_login},
    {"08P01", "login rejected", ErrorKind::refused, k_not_admitted, k_see_log},
    {"08P01", "no authentication method", ErrorKind::refused, k_not_admitted, k_see_log, true},
    {"08P01", "wrong password type", ErrorKind::refused, k_not_admitted, k_see_log, true},
    {"08P01", "SSL required", ErrorKind::refused, k_wants_tls, k_use_tls},
    {"08P01", "startup parameter", ErrorKind::config, "the pooler refuses a parameter of the URL",
     "remove it from klock's URL", true},
    {"08P01", "no more connections", ErrorKind::not_ready, "the pooler has too many connections",
     "raise max_client_conn there"},
    {"08P01", "cannot connect to server", ErrorKind::unreachable, k_no_backend, k_is_running},
    {"08P01", "server down", ErrorKind::unreachable, k_no_backend, k_is_running},
    {"08P01", "cached error: connect failed", ErrorKind::unreachable, k_no_backend, k_is_running},
    {"08P01", "cached error: connect timeout", ErrorKind::unreachable, k_no_backend, k_is_running},
    {"08P01", "cached error: server DNS lookup failed", ErrorKind::unreachable, k_no_backend, k_is_running},
    // With another reason, or with none, the server may be running and merely full.
    {"08P01", "login has been failing", ErrorKind::not_ready, "the pooler cannot log in to the server",
     k_is_running, true},
    {"08", "", ErrorKind::not_ready, "the server or its pooler gave up", k_see_log, true},
    // Supavisor and Neon's proxy give XX000 for most of their errors. Few of those last, so these are listed.
    {"XX000", "password authentication failed", ErrorKind::refused, k_wrong_login, k_check_login},
    {"XX000", "SSL connection is required", ErrorKind::refused, k_wants_tls, k_use_tls},
    {"XX000", "connection is insecure", ErrorKind::refused, k_wants_tls, k_use_tls},
    {"XX000", "(ENOTFOUND)", ErrorKind::refused, k_not_admitted, k_check_provider, true},
    {"XX000", "(ENOIDENTIFIER)", ErrorKind::refused, k_not_admitted, k_check_provider, true},
    {"XX000", "(EMULTIPLEUSERS)", ErrorKind::refused, k_not_admitted, k_check_provider, true},
    {"XX000", "(EBANNED)", ErrorKind::refused, k_not_admitted, k_check_provider, true},
    {"XX000", "Tenant not found", ErrorKind::refused, k_not_admitted, k_check_provider, true},
    {"XX000", "user not found", ErrorKind::refused, k_not_admitted, k_check_provider, true},
    {"XX000", "Invalid format for user", ErrorKind::refused, k_not_admitted, k_check_provider, true},
    {"XX000", "allow_list", ErrorKind::refused, k_not_admitted, k_check_provider, true},
    {"XX000", "Endpoint ID is not specified", ErrorKind::refused, k_not_admitted, k_check_provider, true},
    {"XX000", "not allowed to connect", ErrorKind::refused, k_not_admitted, k_check_provider, true},
    {"XX000", "Unsupported authentication method", ErrorKind::refused, k_not_admitted, k_check_provider,
     true},
    {"XX000", "could not be found", ErrorKind::refused, k_not_admitted, k_check_provider, true},
    {"XX000", "endpoint cannot be found", ErrorKind::refused, k_not_admitted, k_check_provider, true},
    {"XX000", "endpoint is disabled", ErrorKind::refused, k_not_admitted, k_check_provider, true},
    {"XX000", "has exceeded the", ErrorKind::refused, k_not_admitted, "see the provider's limits", true},
    {"XX000", "", ErrorKind::not_ready, "the server or its pooler cannot serve us now", k_later, true},
};

constexpr const char* k_own_certificate =
    "--tls-cert must be valid, and signed by a CA that the server trusts";
constexpr const char* k_no_kerberos = "the server wants a kind of login that klock does not have";
constexpr const char* k_use_scram = "let pg_hba.conf ask this user for a password or a certificate";

// libpq's own messages. klock sets no locale, so they are in English.
constexpr Meaning k_libpq_errors[] = {
    {"", "does not support SSL", ErrorKind::protocol, "the server does not offer TLS",
     "turn ssl on there, or use sslmode=disable for an unencrypted connection, which also overrides "
     "PGSSLMODE"},
    {"", "channel binding", ErrorKind::refused,
     "the server cannot bind the login to TLS (channel_binding=require)",
     "that needs TLS, and scram-sha-256 in pg_hba.conf"},
    {"", "incorrect server signature", ErrorKind::refused,
     "the server could not prove that it knows the password", "is this the right host?"},
    {"", "GSSAPI", ErrorKind::refused, k_no_kerberos, k_use_scram},
    {"", "authentication method", ErrorKind::refused, k_no_kerberos, k_use_scram},
    {"", "SASL authentication mechanisms", ErrorKind::refused, k_no_kerberos, k_use_scram},
    {"", "could not fork", ErrorKind::not_ready, "the server cannot start another process", k_see_log},
    {"", "error response during SSL exchange", ErrorKind::not_ready, "the server turned the connection down",
     k_see_log},
    {"", "private key file", ErrorKind::config, "tls-key cannot be used", "", true},
    {"", "certificate file", ErrorKind::config, "tls-cert cannot be used", "", true},
    {"", "alert protocol version", ErrorKind::protocol,
     "the server and klock have no version of TLS in common", "allow 1.2 or 1.3 there"},
    {"", "alert certificate required", ErrorKind::refused, "the server wants a certificate from us",
     "pass one with --tls-cert and --tls-key"},
    {"", "alert handshake failure", ErrorKind::refused, "the server ended the TLS handshake",
     "does it want a certificate (--tls-cert and --tls-key), or other ciphers?"},
    {"", " alert ", ErrorKind::refused, "the server does not accept our certificate", k_own_certificate,
     true},
};

bool has_words(std::string_view text, std::string_view words) {
  return text.find(words) != text.npos;
}

std::string quote_of(std::string_view message, std::size_t longest = k_longest_quote) {
  return std::string(first_bytes(message.substr(0, message.find('\n')), longest));
}

Error error_of(const Meaning& meaning, std::string_view message, std::size_t longest) {
  return {meaning.kind, meaning.what + (meaning.quote ? ": " + quote_of(message, longest) : ""),
          meaning.hint};
}

// Drops the 'connection to server at "x", port 5432 failed: ' with which libpq begins.
std::string_view reason_in(std::string_view report) {
  constexpr std::string_view k_failed = " failed: ";
  const std::size_t at = report.starts_with("connection to server") ? report.find(k_failed) : report.npos;
  return at == report.npos ? report : report.substr(at + k_failed.size());
}

Error meaning_without_contact(std::string_view reason) {
  const std::string what = "cannot connect: " + quote_of(reason);
  if (has_words(reason, "Permission denied") || has_words(reason, "not permitted"))
    return {ErrorKind::refused, what};
  if (has_words(reason, "could not create socket") && !has_words(reason, "not supported"))
    return {ErrorKind::system, what};
  // A Unix socket says so while its backlog is full.
  if (has_words(reason, "temporarily unavailable")) return {ErrorKind::not_ready, what, k_later};
  // These words show that libpq has refused a parameter before it tried to connect.
  if (has_words(reason, "invalid ") || has_words(reason, "too long") ||
      has_words(reason, "could not parse") || has_words(reason, "service"))
    return {ErrorKind::config, what, "check the URL"};
  return {ErrorKind::unreachable, what, "is the server running there?"};
}

}  // namespace

Error meaning_of(const ServerError& error) {
  for (const Meaning& meaning : k_server_errors)
    if (error.sqlstate.starts_with(meaning.sqlstate) && has_words(error.message, meaning.words))
      return error_of(meaning, error.message, k_longest_quote);
  return {ErrorKind::protocol,
          "the server answered: " + quote_of(error.message) + " (" + quote_of(error.sqlstate) + ")"};
}

std::optional<ServerError> server_error_in(std::string_view report) {
  std::optional<ServerError> found;
  for (const std::string& line : split_at(report, '\n')) {
    // Such a line ends in "FATAL:  28P01: message". The first word may be translated.
    const std::size_t at = line.find(":  ");
    if (at == line.npos || line.size() < at + 10 || line.compare(at + 8, 2, ": ") != 0) continue;
    const std::string sqlstate = line.substr(at + 3, 5);
    if (sqlstate.find_first_not_of("0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") != sqlstate.npos) continue;
    // pg_hba.conf often turns one of the two attempts down only for having TLS, or for lacking it.
    if (!found || (found->sqlstate == "28000" && sqlstate != "28000"))
      found = ServerError{sqlstate, line.substr(at + 10)};
  }
  return found;
}

Error meaning_of_report(std::string_view report, bool had_contact) {
  const std::string_view reason = reason_in(report);
  if (!had_contact) return meaning_without_contact(reason);
  for (const Meaning& meaning : k_libpq_errors)
    if (has_words(reason, meaning.words)) return error_of(meaning, reason, k_longest_quote_of_libpq);
  if (has_words(reason, "invalid response to SSL negotiation") ||
      has_words(reason, "expected authentication request"))
    return not_postgres();
  for (const std::string_view words : {"closed", "SSL SYSCALL", "unexpected eof", "could not receive",
                                       "could not send", "no connection to the server", "Connection re"})
    if (has_words(reason, words)) return closed_fault().error.error;
  if (has_words(reason, "SSL error"))
    return {ErrorKind::protocol, "TLS with the server failed: " + quote_of(reason), k_see_log};
  return {ErrorKind::protocol, "the exchange with the server failed: " + quote_of(reason), k_see_log};
}

Error missing_password() {
  return {ErrorKind::refused, "the server wants a password",
          "set it in KLOCK_URL, KLOCK_PASSWORD_FILE, password-file, PGPASSWORD or ~/.pgpass"};
}

Error not_postgres(std::string_view other) {
  return {ErrorKind::protocol,
          "the server does not speak the PostgreSQL protocol" +
              (other.empty() ? "" : " but " + std::string(other)),
          other == "Redis" ? "use redis:// with it" : "use the host and port of PostgreSQL (usually 5432)"};
}

}  // namespace klock::postgres
