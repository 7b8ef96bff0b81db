// SPDX-License-Identifier: MIT
#include "store/postgres/wire/login.hpp"

#include "net/dial.hpp"
#include "net/lookup.hpp"
#include "net/stream.hpp"
#include "store/postgres/wire/errors.hpp"
#include "store/postgres/wire/library.hpp"
#include "store/postgres/wire/progress.hpp"
#include "store/postgres/wire/tls_peer.hpp"
#include "util/fatal.hpp"

#include <arpa/inet.h>
#include <libpq-fe.h>
#include <poll.h>

#include <algorithm>
#include <array>
#include <cstdlib>

namespace klock::postgres {
namespace {

// A path where no file can be. For an empty path libpq would look in the home directory.
constexpr const char* k_no_file = "/dev/null/none";
// The most time that is spent on asking an unknown server what it is.
constexpr Duration k_longest_probe = std::chrono::milliseconds(500);

Unexpected<Fault> final_fault(Error error) {
  return Unexpected(Fault{Cause::final, std::move(error)});
}

// A socket has one address, which is empty.
Io<std::vector<std::string>> addresses_of(const PostgresHost& host, Instant deadline, Interrupt interrupt) {
  using Addresses = std::vector<std::string>;
  if (host.is_socket() || !host.address.empty()) return Addresses{host.address};
  if (host.name == "localhost") return Addresses{"127.0.0.1", "::1"};
  in_addr numeric{};
  if (host.name.find(':') != std::string::npos || inet_pton(AF_INET, host.name.c_str(), &numeric) == 1)
    return Addresses{host.name};
  return look_up(host.name, deadline, interrupt);
}

// libpq reports no default for the parameters that are named here, although a login fails if they are empty.
const char* default_of(const PQconninfoOption& option) {
  const std::string_view keyword = option.keyword;
  if (option.compiled != nullptr) return option.compiled;
  if (keyword == "require_auth") return "none,password,md5,scram-sha-256,gss,sspi";
  if (keyword == "sslcertmode") return "allow";
  if (keyword == "min_protocol_version" || keyword == "max_protocol_version") return "3.0";
  return "";
}

// Gives each parameter that a PG* variable would set its default. A shared libpq sees these variables.
void override_variables(std::map<std::string, std::string>& parameters) {
  const std::unique_ptr<PQconninfoOption, void (*)(PQconninfoOption*)> options(PQconninfoParse("", nullptr),
                                                                               PQconninfoFree);
  if (!options) fail_for_memory();
  for (const PQconninfoOption* option = options.get(); option->keyword != nullptr; ++option)
    if (option->envvar != nullptr && std::getenv(option->envvar) != nullptr &&
        option->keyword != std::string_view("service"))  // libpq has no value for "no service"
      parameters.emplace(option->keyword, default_of(*option));
}

// Only in this form, and not in an array of parameters, does an empty value override a variable.
std::string connection_string(const std::map<std::string, std::string>& parameters) {
  std::string text;
  for (const auto& [name, value] : parameters) {
    text += name + "='";
    for (const char c : value) text.append(c == '\'' || c == '\\' ? "\\" : "") += c;
    text += "' ";
  }
  return text;
}

// One login at one address.
class LoginAttempt {
 public:
  LoginAttempt(const Target& target, const TlsContext& context, const PostgresHost& host, std::string address,
               const LoginPassword& password)
      : url_(target.url),
        context_(context),
        host_(host),
        address_(std::move(address)),
        password_(password),
        is_known_(target.has_worked) {}

  // The socket must be connected by `contact_by`, and the login be done by `deadline`.
  Io<Handle> run(Instant contact_by, Instant deadline, Interrupt interrupt) {
    handle_.reset(PQconnectStart(connection_string(parameters()).c_str()));
    PGconn* const connection = handle_.get();
    if (connection == nullptr) fail_for_memory();
    PQsetNoticeReceiver(
        connection, [](void*, const PGresult*) {}, nullptr);
    PQsetErrorVerbosity(connection, PQERRORS_VERBOSE);  // libpq tells a login's SQLSTATE in no other way
    bool must_verify = url_.ssl_mode >= SslMode::verify_ca && !host_.is_socket();
    auto step = PQstatus(connection) == CONNECTION_BAD ? PGRES_POLLING_FAILED : PGRES_POLLING_WRITING;
    while (step != PGRES_POLLING_OK) {
      if (step == PGRES_POLLING_FAILED) return explain_failure(deadline, interrupt);
      if (auto ready = await(step, has_contact_ ? deadline : contact_by, interrupt); !ready) {
        ready.error().error.was_in_progress = ready.error().cause == Cause::timeout && progress_.goes_on();
        return Unexpected(std::move(ready).error());
      }
      progress_.note_answer();
      step = PQconnectPoll(connection);
      if (step == PGRES_POLLING_FAILED) continue;
      has_contact_ = true;
      // libpq returns to us between the end of the handshake and its first encrypted message.
      const bool has_shaken_hands =
          PQsslInUse(connection) == 1 && PQstatus(connection) != CONNECTION_SSL_STARTUP;
      if (must_verify && (has_shaken_hands || step == PGRES_POLLING_OK)) {
        const std::string name = url_.ssl_mode == SslMode::verify_full ? server_name() : "";
        if (auto verified = verify_server(connection, context_, name); !verified)
          return final_fault(std::move(verified).error());
        must_verify = false;
      }
    }
    PQsetnonblocking(connection, 1);
    return std::move(handle_);
  }

 private:
  const std::string& server_name() const {
    return url_.tls.server_name.empty() || host_.is_socket() ? host_.name : url_.tls.server_name;
  }

  std::map<std::string, std::string> parameters() const {
    constexpr std::array k_modes{"disable", "allow", "prefer", "require"};
    const auto mode = std::min(url_.ssl_mode.value_or(SslMode::prefer), SslMode::require);
    const auto or_none = [](const std::string& path) { return path.empty() ? k_no_file : path; };
    std::map<std::string, std::string> all = url_.for_libpq;
    all.insert({{"host", server_name()},
                {"hostaddr", address_},
                {"port", std::to_string(host_.port)},
                {"dbname", url_.database},
                {"user", url_.user},
                {"password", password_.reveal()},
                {"passfile", or_none(url_.passfile)},
                {"options", ""},
                {"application_name", "klock"},
                {"client_encoding", "SQL_ASCII"},  // the server converts nothing
                {"target_session_attrs", "any"},
                {"gssencmode", "disable"},
                {"sslmode", k_modes.at(static_cast<std::size_t>(mode))},
                {"sslrootcert", k_no_file},  // see tls_peer.hpp
                {"sslcrl", k_no_file},
                {"sslcert", or_none(url_.tls.certificate)},
                {"sslkey", or_none(url_.tls.key)}});
    override_variables(all);
    return all;
  }

  Io<void> await(PostgresPollingStatusType step, Instant deadline, Interrupt interrupt) {
    const bool reads = step == PGRES_POLLING_READING;
    if (reads && has_unread_tls(handle_.get())) return {};
    const auto wait = [&](Instant until) {
      return wait_ready(PQsocket(handle_.get()), reads ? POLLIN : POLLOUT, until, interrupt);
    };
    if (reads && !is_known_) {
      // Redis and some web servers wait for the end of a line, which libpq never sends. PostgreSQL would log
      // the probe as an error, so it is put off until the login is about to fail anyway.
      const Instant patience = deadline - std::min(k_longest_probe, (deadline - BootClock::now()) / 4);
      if (wait(patience) == Ready::timeout)
        if (const auto other = other_protocol(deadline, interrupt)) return final_fault(not_postgres(*other));
    }
    const Ready ready = wait(deadline);
    is_known_ |= reads && ready == Ready::descriptor;
    if (ready == Ready::descriptor) return {};
    if (ready == Ready::interrupted) return interrupted_fault();
    // Other hosts may well get their locks from a server that is there, and only slow to admit us.
    if (has_contact_ && is_known_)
      return fault(Cause::timeout, ErrorKind::not_ready, "the server did not answer in time during the login",
                   "is it overloaded, its pool full, or its lookup of names or passwords slow?");
    if (has_contact_) return timeout_fault();
    return fault(Cause::timeout, ErrorKind::unreachable, "cannot connect in time",
                 "is the server running there, or does a firewall block it?");
  }

  // Sends a line of text over a second connection, and names the protocol that the answer belongs to.
  std::optional<std::string_view> other_protocol(Instant deadline, Interrupt interrupt) const {
    if (address_.empty()) return std::nullopt;
    const Instant until = std::min(deadline, BootClock::now() + k_longest_probe);
    RedisUrl place;
    place.host = address_;
    place.port = host_.port;
    auto socket = dial(place, until, interrupt);
    if (!socket) return std::nullopt;
    SocketStream stream(*std::move(socket));
    std::array<char, 1> first{};
    if (!stream.write("PING\r\n\r\n", until, interrupt) || !stream.read(first, until, interrupt))
      return std::nullopt;
    if (first[0] == '+' || first[0] == '-') return "Redis";
    if (first[0] == 'H' || first[0] == '<') return "HTTP";
    return std::nullopt;
  }

  Unexpected<Fault> explain_failure(Instant deadline, Interrupt interrupt) const {
    const std::string_view report = PQerrorMessage(handle_.get());
    const bool lacks_password = PQconnectionNeedsPassword(handle_.get()) == 1;
    const auto answer = server_error_in(report);
    Error error = lacks_password ? missing_password()
                  : answer       ? meaning_of(*answer)
                                 : meaning_of_report(report, has_contact_);
    error.is_of_login = true;
    const bool is_about_password = lacks_password || (answer && answer->sqlstate == "28P01");
    const std::string advice = url_.password.empty() ? url_.passfile_advice : password_.advice();
    if (is_about_password && !advice.empty()) error.hint = advice;
    if (error.what == not_postgres().what)
      error = not_postgres(other_protocol(deadline, interrupt).value_or(""));
    return Unexpected(Fault{has_contact_ ? Cause::final : Cause::no_contact, std::move(error)});
  }

  const PostgresUrl& url_;
  const TlsContext& context_;
  const PostgresHost& host_;
  const std::string address_;
  const LoginPassword& password_;
  Handle handle_;
  Progress progress_;
  bool has_contact_ = false;
  bool is_known_;  // the server has answered, now or in an earlier login
};

// Whether there is no point in trying another address or host. Like libpq, klock stops at a server that
// refuses the login.
bool is_conclusive(const Io<Handle>& outcome) {
  if (outcome || outcome.error().cause == Cause::interrupted) return true;
  return outcome.error().cause != Cause::no_contact && !is_transient(outcome.error().error.kind);
}

// Keeps the failure that says more. Above all, one server's answer must not get lost behind another's
// silence: the store would count as unreachable.
void keep_telling(std::optional<Fault>& kept, Fault fault) {
  if (!kept || fault.error.kind == ErrorKind::not_ready) kept = std::move(fault);
}

Io<Handle> log_in_at(const Target& target, const TlsContext& context, const PostgresHost& host,
                     const PrimaryCheck& check, Instant deadline, Interrupt interrupt) {
  KLOCK_TRY(addresses, addresses_of(host, deadline, interrupt));
  std::optional<Fault> kept;
  for (std::size_t i = 0; i < addresses.size(); ++i) {
    LoginPassword password(target.url.password, host.name + " " + std::to_string(host.port));
    Io<Handle> outcome;
    // Providers refuse an expired token with several SQLSTATEs, so every refusal counts.
    do {
      outcome = LoginAttempt(target, context, host, addresses[i], password)
                    .run(share_of(deadline, addresses.size() - i), deadline, interrupt);
    } while (!outcome && outcome.error().error.kind == ErrorKind::refused && password.renew());
    if (outcome && target.url.hosts.size() > 1) outcome = check(*std::move(outcome), deadline);
    if (is_conclusive(outcome)) return outcome;
    keep_telling(kept, std::move(outcome).error());
  }
  return Unexpected(kept.value_or(timeout_fault().error));
}

}  // namespace

void FinishConnection::operator()(PGconn* connection) const {
  PQfinish(connection);
}

Io<Handle> log_in(const Target& target, const PrimaryCheck& check, Instant deadline, Interrupt interrupt) {
  prepare_libpq();
  const PostgresUrl& url = target.url;
  // This also checks the files before there is any traffic. libpq would ignore a missing certificate, and ask
  // on the terminal for the password of a key.
  Result<TlsContext> context;
  if (url.ssl_mode >= SslMode::verify_ca || !url.tls.certificate.empty()) context = tls_context(url.tls);
  if (!context) return final_fault(std::move(context).error());

  const std::size_t count = url.hosts.size();
  const std::size_t first = target.first_host;
  std::optional<Fault> kept;
  for (std::size_t i = 0; i < count; ++i) {
    const std::size_t index = (first + i) % count;
    Io<Handle> outcome =
        log_in_at(target, *context, url.hosts[index], check, share_of(deadline, count - i), interrupt);
    if (outcome) {
      target.first_host = index;
      target.has_worked = true;
    }
    if (is_conclusive(outcome)) return outcome;
    keep_telling(kept, std::move(outcome).error());
  }
  return Unexpected(kept.value_or(timeout_fault().error));
}

}  // namespace klock::postgres
