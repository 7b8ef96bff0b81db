// SPDX-License-Identifier: MIT
// The URLs that name a store: their parsed form, their parser, and how to show them without a password.
#pragma once

#include "config/url/password.hpp"
#include "util/result.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace klock {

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
  Password password;
  std::string host;  // name or address without brackets; empty for a socket path
  std::uint16_t port = 6379;
  std::string socket_path;  // the socket of a unix:// URL; empty for TCP
  int database = 0;
  std::optional<TlsSettings> tls = {};  // nullopt: no TLS
  bool allows_eviction = false;         // take locks there even if the server has evicted keys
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

struct PostgresHost {
  std::string name;          // a name, an address, or the directory of a socket; empty: libpq's directory
  std::string address = {};  // where to connect without looking `name` up (hostaddr); may be empty
  std::uint16_t port = 5432;
  bool is_socket() const { return address.empty() && (name.empty() || name.starts_with('/')); }
  bool operator==(const PostgresHost&) const = default;
};

// The values of libpq's sslmode, from the weakest to the strongest.
enum class SslMode { disable, allow, prefer, require, verify_ca, verify_full };

// A PostgreSQL database. An empty member means libpq's default. libpq itself reads no PG* variable.
struct PostgresUrl {
  std::vector<PostgresHost> hosts;  // at least one; of several, the one that accepts writes is used
  std::string user;
  Password password;
  std::string database;
  std::string passfile;  // the file to use in place of ~/.pgpass
  std::optional<SslMode> ssl_mode;
  TlsSettings tls;
  bool trusts_system = false;                    // sslrootcert=system
  std::map<std::string, std::string> for_libpq;  // further parameters, which libpq gets as they are
  std::string passfile_advice;  // what is wrong with the passfile; a hint for a refused login
};

using StoreUrl = std::variant<LocalUrl, RedisUrl, SentinelUrl, ClusterUrl, RedlockUrl, PostgresUrl>;

// Parses a URL of one of these forms:
//   local:[/dir]
//   redis://[user[:password]@]host[:port][/db]
//   unix://[user[:password]@]/path.sock[?db=N]
//   redis-sentinel://[user[:password]@]host[:port],.../master[/db]
//   redis-cluster://[user[:password]@]host[:port],...[/db]
//   redlock://[user[:password]@]host[:port],...[/db]
//   postgres://[user[:password]@][host[:port],...][/database][?name=value&...]  (postgres_url.hpp)
// `rediss` in place of `redis`, or `redlocks` in place of `redlock`, selects TLS. The TLS settings and the
// Sentinels' own login are not part of the URL. User and password are percent-decoded.
// Errors (usage), with the redacted URL and the reason: a malformed URL, an unknown scheme, port 0, or a
// Redlock that has too few servers or names a server twice.
Result<StoreUrl> parse_store_url(const std::string& text);

// Returns `text` with its scheme in the spelling that every version of klock understands: in lower case,
// with "redis" for "valkey", and with "postgres" for each name of PostgreSQL. Drops "?ssl_cert_reqs=required"
// after "rediss". parse_store_url(), without_login() and redact_url() call this function themselves.
std::string with_usual_scheme(std::string text);

// Every Redis server in the URL, including the Sentinels' master, whose host is not known yet.
std::vector<RedisUrl*> servers_of(StoreUrl& url);

// The password of each server that keeps locks, which leaves out Sentinels. All of them are equal.
std::vector<Password*> passwords_of(StoreUrl& url);

// Removes the password from a well-formed URL. With Keep::nothing the user name is removed too.
enum class Keep { nothing, user };
std::string without_login(std::string text, Keep keep);

// Guesses whether `text` has a password, even if `text` is not a valid URL: looks for ":PASSWORD" before the
// last '@'. Misses a password that looks like a port, such as "123,abc". In a PostgreSQL URL it also finds
// the parameter "password".
bool shows_password(const std::string& text);

// Returns the URL for display, with `***` in place of a password. In a malformed URL it hides everything that
// could be a password.
std::string redact_url(const std::string& text);

}  // namespace klock
