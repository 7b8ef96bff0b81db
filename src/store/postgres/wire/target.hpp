// SPDX-License-Identifier: MIT
// Everything that is needed to connect to one PostgreSQL database, with libpq's defaults filled in.
#pragma once

#include "config/url/store_url.hpp"
#include "util/result.hpp"

#include <atomic>
#include <cstddef>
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
};

// `url` is Settings::url, which has the password and the TLS settings. Looks whether libpq's files in the
// home directory exist, and sends nothing. Errors: config.
Result<std::shared_ptr<const Target>> make_target(const PostgresUrl& url);

}  // namespace klock::postgres
