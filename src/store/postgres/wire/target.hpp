// SPDX-License-Identifier: MIT
// Everything that is needed to connect to one PostgreSQL database, with libpq's defaults filled in.
#pragma once

#include "config/url/store_url.hpp"
#include "util/result.hpp"

#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>

namespace klock::postgres {

// Several threads may share a target.
struct Target {
  // The user, the database and ssl_mode are set, and the paths are absolute. An empty passfile or certificate
  // means none, and an empty tls.ca means the system's authorities.
  PostgresUrl url;
  std::string describe;  // a URL for messages, without secrets
  // The index of the host to try first: the last one that worked, so that a dead host costs time only once.
  mutable std::atomic<std::size_t> first_host = 0;
  mutable std::atomic<bool> has_worked = false;  // a login has succeeded
  // PGSSLMODE, if psql would obey it with this URL, and the password comes from libpq's sources; else empty.
  std::string ignored_ssl_mode;
  std::function<void(const Error&)> warn;  // may be empty
  mutable std::atomic<bool> has_warned = false;
};

// Call it after a login by password over TCP. Warns once if the connection is weaker than PGSSLMODE asks.
void warn_of_weak_login(const Target& target, bool is_encrypted);

// `url` is Settings::url, which has the password and the TLS settings. Looks whether libpq's files in the
// home directory exist, and sends nothing. Errors: config.
Result<std::shared_ptr<const Target>> make_target(const PostgresUrl& url,
                                                  std::function<void(const Error&)> warn = {});

}  // namespace klock::postgres
