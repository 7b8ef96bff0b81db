// SPDX-License-Identifier: MIT
#include "store/redis/wire/protocol.hpp"

#include <array>
#include <charconv>
#include <span>

namespace klock::redis {
namespace {

struct Meaning {
  std::string_view prefix;  // how the error reply begins
  Cause cause;
  ErrorKind kind;
  const char* what;
  FixedHint hint;
  bool quote;  // the message also quotes the server's reply
};

constexpr const char* k_login_hint =
    "set a user and password in the URL, KLOCK_PASSWORD_FILE, password-file or REDISCLI_AUTH";
constexpr const char* k_wrong_login_hint =
    "check the user and the password (URL, KLOCK_PASSWORD_FILE, password-file or REDISCLI_AUTH)";
constexpr const char* k_needless_login_hint =
    "remove the password (URL, KLOCK_PASSWORD_FILE, password-file or REDISCLI_AUTH)";
constexpr const char* k_throttled = "the server takes no login just now";
constexpr FixedHint k_acl_hint{"", "doctor",
                               " shows which permissions are missing; see Permissions in klock-redis(7)"};
constexpr FixedHint k_renamed_hint{"was it renamed or disabled? ", "doctor", " shows which one"};

// In Redis since 7.2 and in Valkey, this prefix is followed by the same text as NOPERM is.
constexpr std::string_view k_forbidden_in_script = "ERR ACL failure in script: ";

constexpr Meaning k_meanings[] = {
    {"NOSCRIPT", Cause::no_script, ErrorKind::protocol, "the server does not know our script", "", false},
    {"NOAUTH", Cause::final, ErrorKind::refused, "the server wants a login", k_login_hint, false},
    {"ERR Protocol error: unauthenticated", Cause::final, ErrorKind::refused, "the server wants a login",
     k_login_hint, false},
    {"WRONGPASS", Cause::final, ErrorKind::refused, "the server did not accept the login", k_wrong_login_hint,
     false},
    {"ERR invalid password", Cause::final, ErrorKind::refused, "the server did not accept the login",
     k_wrong_login_hint, false},
    {"ERR AUTH", Cause::final, ErrorKind::refused, "the server has no password, but klock was given one",
     k_needless_login_hint, false},
    {"ERR Client sent AUTH", Cause::final, ErrorKind::refused,
     "the server has no password, but klock was given one", k_needless_login_hint, false},
    // ElastiCache, while IAM throttles or the engine is overloaded.
    {"ERR service is not available", Cause::later, ErrorKind::not_ready, k_throttled, "try again later",
     false},
    {"ERR IAM Authentication service is not available", Cause::later, ErrorKind::not_ready, k_throttled,
     "try again later", false},
    {"ERR Exceeded limit of IAM Authentication requests", Cause::later, ErrorKind::not_ready, k_throttled,
     "try again later", false},
    {"NOPERM", Cause::no_permission, ErrorKind::refused, "the server forbids it", k_acl_hint, true},
    {"ERR The user executing the script", Cause::no_permission, ErrorKind::refused, "the server forbids it",
     k_acl_hint, true},
    {k_forbidden_in_script, Cause::no_permission, ErrorKind::refused, "the server forbids it", k_acl_hint,
     true},
    {"WRONGTYPE", Cause::final, ErrorKind::refused, "one of the lock's keys is in use for something else",
     "choose another name or --prefix", true},
    {"CROSSSLOT", Cause::final, ErrorKind::refused,
     "the server is part of a Redis Cluster, and the lock's keys are in different slots",
     "use redis-cluster://; in a key, '}' may only end a hash tag", true},
    {"DENIED", Cause::final, ErrorKind::refused,
     "the server is in protected mode and accepts only local clients",
     "connect from its own host, or set a password there, which all its other clients then need too", false},
    {"MOVED", Cause::moved, ErrorKind::config, "the server is part of a Redis Cluster",
     "use redis-cluster:// with some of its hosts", false},
    {"ASK", Cause::ask, ErrorKind::config, "the server is part of a Redis Cluster",
     "use redis-cluster:// with some of its hosts", false},
    {"ERR invalid DB index", Cause::final, ErrorKind::config, "the server has no such database",
     "check the number in the URL", false},
    {"ERR DB index is out of range", Cause::final, ErrorKind::config, "the server has no such database",
     "check the number in the URL", false},
    {"ERR This instance has cluster support disabled", Cause::final, ErrorKind::config,
     "it is no Redis Cluster", "use redis:// with it", false},
    {"ERR SELECT is not allowed in cluster mode", Cause::final, ErrorKind::config,
     "this Cluster has only database 0", "use redis-cluster:// without a database number", false},
    {"LOADING", Cause::later, ErrorKind::unreachable, "the server is still loading its data",
     "try again later", false},
    {"BUSY ", Cause::later, ErrorKind::not_ready, "the server is busy with another client's script",
     "try again later", false},
    {"MASTERDOWN", Cause::later, ErrorKind::not_ready, "the server has lost its master", "", false},
    {"TRYAGAIN", Cause::split, ErrorKind::not_ready, "the lock's slot is being moved to another server",
     "try again later", false},
    {"CLUSTERDOWN", Cause::not_master, ErrorKind::not_ready, "the Cluster is down, or this part of it",
     "redis-cli --cluster check tells which servers are missing", false},
    {"OOM", Cause::final, ErrorKind::not_ready, "the server is out of memory",
     "raise maxmemory or free some memory there", false},
    {"MISCONF", Cause::final, ErrorKind::not_ready, "the server cannot save its data and refuses to write",
     "look at its log and disk", false},
    {"READONLY", Cause::not_master, ErrorKind::not_ready, "the server is a read-only replica",
     "use the master's address", false},
    {"WRITABLE replica", Cause::not_master, ErrorKind::not_ready,  // from scripts/common.lua
     "the server is a replica, and its master would not know of the lock", "use the master's address", false},
    {"EVICTING", Cause::final, ErrorKind::evicting,  // from scripts/eviction.lua
     "the server has evicted keys, so a lock or a mark may be gone",
     FixedHint{"use a server with maxmemory-policy noeviction, to which '", "dump",
               "' takes the marks along, or accept the risk with allow-eviction = true in klock.toml"},
     false},
    {"NOREPLICAS", Cause::final, ErrorKind::not_ready, "the server has too few replicas and refuses to write",
     "bring them back, or lower min-replicas-to-write there", false},
    {"ERR max number of clients", Cause::final, ErrorKind::not_ready, "the server has too many clients",
     "raise maxclients there", false},
    {"ERR Unknown Redis command called from", Cause::final, ErrorKind::refused,
     "the server does not know a command that klock needs", k_renamed_hint, false},
    {"ERR Unknown command called from", Cause::final, ErrorKind::refused,  // Valkey since 8
     "the server does not know a command that klock needs", k_renamed_hint, false},
    {"ERR unknown command", Cause::unknown_command, ErrorKind::refused,
     "the server does not know a command that klock needs",
     FixedHint{"was it renamed or disabled, or is this a proxy or a Sentinel? ", "doctor", " shows more"},
     true},
};

// Strips the wrappers from an error reply. Redis before 7.0 wraps the error of a command in a script, as in
// "ERR Error running script (...): @user_script:1: @user_script: 1: -OOM ...", and wraps its own errors there
// without a code. Dragonfly leaves out the "@user_script" parts. All servers wrap the error that aborts a
// transaction.
std::string_view unwrap(std::string_view error) {
  const auto skip = [&](std::string_view start, std::string_view end) {
    const auto at = error.starts_with(start) ? error.find(end, start.size()) : error.npos;
    if (at != error.npos) error.remove_prefix(at + end.size());
    return at != error.npos;
  };
  skip("EXECABORT Transaction discarded because of:", " ");
  skip("ERR Error running script", "): ");
  while (skip("@user_script:", ": ")) {
  }
  skip("-", "");
  return error;
}

// Whether `error` begins with the prefix of `meaning`. Within a script some servers leave out "ERR ".
bool has_meaning(std::string_view error, const Meaning& meaning) {
  return error.starts_with(meaning.prefix) ||
         (meaning.prefix.starts_with("ERR ") && error.starts_with(meaning.prefix.substr(4)));
}

// The part of an error reply that may be shown. It leaves out our arguments, which Redis repeats after an
// unknown command, and the position in our script.
std::string quoted(std::string_view error) {
  if (error.starts_with(k_forbidden_in_script)) error.remove_prefix(k_forbidden_in_script.size());
  std::size_t end = 200;
  for (const std::string_view noise : {", with args", " script: ", " in script."})
    end = std::min(end, error.find(noise));
  return std::string(error.substr(0, end));
}

}  // namespace

Unexpected<Fault> unexpected_reply() {
  return fault(Cause::final, ErrorKind::protocol, "unexpected reply from the server");
}

Error wants_tls(ErrorKind kind) {
  return {kind, "the server expects TLS on this port", "use a URL with TLS, such as rediss://"};
}

Error sentinel_as_server() {
  return {ErrorKind::refused, "the server is a Sentinel, which stores no locks",
          "use redis-sentinel://HOST:PORT/MASTER"};
}

Fault fault_of(std::string_view error_reply) {
  const std::string_view error = unwrap(error_reply);
  for (const Meaning& meaning : k_meanings) {
    if (!has_meaning(error, meaning)) continue;
    std::string what = meaning.what;
    if (meaning.quote) what += ": " + quoted(error);
    Fault fault{meaning.cause, Error{meaning.kind, std::move(what), meaning.hint}};
    if (forbids(error, "eval")) {
      const bool by_rights = error.starts_with("NOPERM");
      fault.cause = Cause::no_scripting;
      fault.error.what = by_rights ? "this user may not run scripts"
                                   : "the server has no scripts (EVAL is renamed or disabled)";
      fault.error.hint = by_rights
                             ? FixedHint{"it needs +eval +evalsha; ", "doctor", " shows how to grant them"}
                             : k_missing_command_hint;
    }
    if (fault.cause == Cause::moved || fault.cause == Cause::ask)
      fault.server = error.substr(error.rfind(' ') + 1);
    return fault;
  }
  return {Cause::final, Error{ErrorKind::protocol, "the server answered: " + quoted(error), ""}};
}

bool forbids(std::string_view error_reply) {
  return unwrap(error_reply).starts_with("NOPERM") || is_unknown_command(error_reply);
}

bool is_unknown_command(std::string_view error_reply) {
  return unwrap(error_reply).starts_with("ERR unknown command");
}

bool is_unknown_error(const Fault& fault) {
  return fault.cause == Cause::final && fault.error.kind == ErrorKind::protocol;
}

bool is_command_refused(const Fault& fault) {
  return fault.cause == Cause::no_permission && fault.error.what.find(" to run the '") != std::string::npos;
}

// The replies read "... to run the 'evalsha' command" or "unknown command `EVAL`, with args ...". The text
// after the comma is ignored, because it repeats our arguments.
bool forbids(std::string_view error_reply, std::string_view command) {
  if (!forbids(error_reply)) return false;
  std::string words(error_reply.substr(0, error_reply.find(',')));
  for (char& c : words)
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  const std::string name(command);
  return words.find("'" + name) != std::string::npos || words.find("`" + name) != std::string::npos;
}

Fault login_fault_of(std::string_view error_reply) {
  if (is_unknown_command(error_reply))
    return {Cause::final, Error{ErrorKind::refused, "the server does not know the login command AUTH",
                                k_missing_command_hint}};
  for (const Meaning& meaning : k_meanings)
    if (error_reply.starts_with(meaning.prefix) && !meaning.quote)
      return {meaning.cause, Error{meaning.kind, meaning.what, meaning.hint}};
  return {Cause::final, Error{ErrorKind::refused, "the server did not accept the login", k_wrong_login_hint}};
}

// hiredis would print each length with sprintf(3), which takes a seventh of the instructions of a batch.
void Pipeline::append(const std::string_view* words, std::size_t count) {
  const auto add_size = [this](char type, std::size_t size) {
    std::array<char, 24> line{type};
    char* end = std::to_chars(line.data() + 1, line.data() + line.size() - 2, size).ptr;
    *end++ = '\r';
    *end++ = '\n';
    bytes_.append(line.data(), static_cast<std::size_t>(end - line.data()));
  };
  add_size('*', count);
  for (const std::string_view word : std::span(words, count)) {
    add_size('$', word.size());
    bytes_.append(word).append("\r\n");
  }
  ++count_;
}

}  // namespace klock::redis
