// SPDX-License-Identifier: MIT
// The URL of a PostgreSQL database: its parser, and its text without the secrets. Everything here is pure.
// Each `text` must have passed through with_usual_scheme().
#pragma once

#include "config/url/store_url.hpp"
#include "config/url/url_advice.hpp"

#include <string>
#include <string_view>

namespace klock {

// nullopt: `text` is no value of sslmode.
std::optional<SslMode> parse_ssl_mode(std::string_view text);

// Whether `text` begins with "postgres://".
bool is_postgres_url(std::string_view text);

// Whether libpq or a framework uses this scheme for PostgreSQL, as in "postgresql+psycopg2". `scheme` is in
// lower case.
bool is_postgres_scheme(std::string_view scheme);

// Rewrites a URL with such a scheme as one that begins with "postgres://" and has the same meaning.
std::string with_postgres_scheme(std::string text);

// Parses postgres://[user[:password]@][host[:port],...][/database][?name=value&...] as libpq does. Parameters
// that configure only other clients are dropped. Any other parameter that klock cannot obey is a mistake.
Expected<PostgresUrl, UrlMistake> parse_postgres_url(std::string_view text);

// These find a login both before the '@' and among the parameters.
bool has_postgres_password(std::string_view text);
std::string hide_postgres_password(std::string_view text);  // precondition: the URL is well-formed
// The user stays if the URL has no database, because the database is then named after the user.
std::string without_postgres_login(std::string_view text, Keep keep);

// The user, the servers and the database as a URL for messages, with "***" for a password.
std::string describe_postgres_url(const PostgresUrl& url);

}  // namespace klock
