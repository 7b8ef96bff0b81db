// SPDX-License-Identifier: MIT
// The URLs that name a store: their parsed form, their parser, and how to show them without a password.
#pragma once

#include "util/result.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace klock {

// Text that must never be shown: no stream operator, no implicit conversion.
class Secret {
 public:
  Secret() = default;
  explicit Secret(std::string value) : value_(std::move(value)) {}
  const std::string& reveal() const { return value_; }
  bool empty() const { return value_.empty(); }

 private:
  std::string value_;
};

struct LocalUrl {
  std::string directory;  // empty: the default directory
};

// PEM files for verifying the servers and for identifying this client.
struct TlsSettings {
  std::string ca = {};           // CA certificates, or a directory of hashed names; empty: the system's
  std::string certificate = {};  // the client's certificate, with its chain; empty: none
  std::string key = {};          // the private key of the client's certificate
  std::string server_name = {};  // the name expected in the server's certificate; empty: the URL's host
  bool operator==(const TlsSettings&) const = default;
};

struct RedisUrl {
  std::string user;  // empty: AUTH with the password alone
  Secret password;
  std::string host;  // name or address without brackets; empty for a socket path
  std::uint16_t port = 6379;
  std::string socket_path;  // the socket of a unix:// URL; empty for TCP
  int database = 0;
  std::optional<TlsSettings> tls = {};  // nullopt: no TLS
  std::string login_advice = {};        // a hint to show if the server refuses the login; has no secret
};

// A Redis master whose address is looked up through Sentinels.
struct SentinelUrl {
  std::vector<RedisUrl> sentinels;  // at least one; their login is separate from the master's
  std::string master;               // the name by which the Sentinels know the master
  RedisUrl server;                  // the master's login and database; the host is left empty
};

// A Redis Cluster.
struct ClusterUrl {
  std::vector<RedisUrl> nodes;  // some of its servers, at least one, all with the same login
};

// Independent Redis servers. A lock is held when a majority of them have granted it.
struct RedlockUrl {
  std::vector<RedisUrl> servers;  // at least k_fewest_redlock_servers, all different, with the same login
};
inline constexpr std::size_t k_fewest_redlock_servers = 3;

using StoreUrl = std::variant<LocalUrl, RedisUrl, SentinelUrl, ClusterUrl, RedlockUrl>;

// Parses a URL of one of these forms:
//   local:[/dir]
//   redis://[user[:password]@]host[:port][/db]
//   unix://[user[:password]@]/path.sock[?db=N]
//   redis-sentinel://[user[:password]@]host[:port],.../master[/db]
//   redis-cluster://[user[:password]@]host[:port],...[/db]
//   redlock://[user[:password]@]host[:port],...[/db]
// `rediss` in place of `redis`, or `redlocks` in place of `redlock`, selects TLS. The TLS settings and the
// Sentinels' own login are not part of the URL. User and password are percent-decoded.
// Errors (usage), with the redacted URL and the reason: a malformed URL, an unknown scheme, port 0, or a
// Redlock that has too few servers or names a server twice.
Result<StoreUrl> parse_store_url(const std::string& text);

// Returns `text` with its scheme in the spelling that every version of klock understands: in lower case, and
// with "redis" for "valkey". parse_store_url(), without_login() and redact_url() call this function
// themselves.
std::string with_usual_scheme(std::string text);

// Every server in the URL, including the Sentinels' master, whose host is not known yet.
std::vector<RedisUrl*> servers_of(StoreUrl& url);

// Removes the password from a well-formed URL. With Keep::nothing the user name is removed too.
enum class Keep { nothing, user };
std::string without_login(std::string text, Keep keep);

// Guesses whether `text` has a password, even if `text` is not a valid URL: looks for ":PASSWORD" before the
// last '@'. Misses a password that contains a ',' or a '/'.
bool shows_password(const std::string& text);

// Returns the URL for display, with `***` in place of a password. In a malformed URL it hides everything that
// could be a password.
std::string redact_url(const std::string& text);

}  // namespace klock
