// SPDX-License-Identifier: MIT
#include "config/url/url_advice.hpp"

#include "config/values/nearest.hpp"
#include "config/values/option.hpp"
#include "config/values/stray_character.hpp"
#include "util/text/number.hpp"
#include "util/text/split.hpp"

#include <algorithm>

namespace klock {
namespace {

struct UrlForm {
  std::string_view schemes;  // comma-separated: klock's scheme first, then other programs' names for it
  std::string_view example;
};

constexpr UrlForm k_url_forms[] = {
    {"local, file, dir", "local: or local:/DIR"},
    {"redis, valkey, tcp", "redis://HOST[:PORT][/DB]"},
    {"rediss, valkeys, tls, ssl, redis+tls, redis+ssl", "rediss://HOST[:PORT][/DB]"},
    {"unix, socket, redis+unix, redis+socket, redis-socket", "unix:///PATH"},
    {"redis-sentinel, sentinel, redis+sentinel", "redis-sentinel://HOST,HOST/MASTER"},
    {"rediss-sentinel, rediss+sentinel", "rediss-sentinel://HOST,HOST/MASTER"},
    {"redis-cluster, cluster, redis+cluster", "redis-cluster://HOST,HOST"},
    {"rediss-cluster, rediss+cluster", "rediss-cluster://HOST,HOST"},
    {"redlock", "redlock://HOST,HOST,HOST"},
    {"redlocks", "redlocks://HOST,HOST,HOST"},
    {"postgres, postgresql, pg, psql", "postgres://USER@HOST[:PORT]/DATABASE"}};

constexpr char k_sentinel_form[] =
    "the master's name goes after the Sentinels: redis-sentinel://HOST,HOST/MASTER[/DB]";

bool has_part(std::string_view text, std::string_view part) {
  return text.find(part) != std::string_view::npos;
}

// The database comes before the other parameters, because without it the locks would be other locks.
std::string query_advice(const std::string& scheme, std::string_view query) {
  const std::string names = usual_spelling(query);
  if (has_part(names, "master") || has_part(names, "service")) return k_sentinel_form;
  for (const std::string& parameter : split_at(names, '&')) {
    if (!has_part(parameter, "db=") && !has_part(parameter, "database=")) continue;
    const auto number = to_number<unsigned>(parameter.substr(parameter.find('=') + 1));
    const char* const place = scheme.ends_with("sentinel") ? "://HOST/MASTER/" : "://HOST/";
    return "the database goes after a slash: " + scheme + place + (number ? std::to_string(*number) : "DB");
  }
  if (has_part(names, "sentinelpass") || has_part(names, "sentinel-pass"))
    return "for the Sentinels' password use KLOCK_SENTINEL_PASSWORD_FILE";
  if (has_part(names, "pass"))
    return "for a password use KLOCK_PASSWORD_FILE, or password-file in klock.toml";
  if (has_part(query, "ssl_cert_reqs") && scheme.starts_with("rediss"))
    return "leave them out; klock always verifies the server, and --tls-ca names a private CA";
  if (has_part(names, "ssl") || has_part(names, "tls")) return "for TLS use rediss://HOST and --tls-ca";
  return has_part(names, "timeout") ? "use --store-timeout" : "leave them out";
}

}  // namespace

UrlMistake scheme_mistake(std::string_view url) {
  if (url.find_first_of("/.~") == 0)
    return {"a path needs a scheme",
            "write local:/DIR for a directory, or unix:///PATH for the socket of a server"};
  const std::string scheme(url.substr(0, url.find_first_of(":/")));
  for (const UrlForm& form : k_url_forms) {
    if (!has_item(form.schemes, usual_spelling(scheme))) continue;
    const std::string hint = "write " + std::string(form.example);
    if (scheme != items_of(form.schemes).front()) return {"unknown scheme", hint};
    return {"'" + scheme + "' must be followed by " + (scheme == "local" ? "':'" : "'://'"), hint};
  }
  if (!has_part(url, "://") && has_part(url, "dbname="))
    return {"it is a list of keywords", "write postgres://USER@HOST[:PORT]/DATABASE"};
  if (!has_part(url, "://"))
    return {"the scheme is missing", "write redis://HOST[:PORT][/DB], or local: for this host"};
  return {"unknown scheme",
          "use local:, postgres://, unix://, redis://, redis-sentinel://, redis-cluster:// or redlock://; "
          "for TLS "
          "write rediss instead of redis, and redlocks instead of redlock"};
}

UrlMistake query_mistake(const std::string& scheme, std::string_view query) {
  return {"parameters after '?' are not supported", query_advice(scheme, query)};
}

std::optional<UrlMistake> usual_mistake(std::string_view url) {
  if (const std::string stray = stray_character(url); !stray.empty())
    return UrlMistake{"it " + stray, "remove that character"};
  const std::string scheme(url.substr(0, url.find("://")));
  if (scheme.size() == url.size() || !scheme.starts_with("red") ||
      std::none_of(std::begin(k_url_forms), std::end(k_url_forms),
                   [&](const UrlForm& form) { return items_of(form.schemes).front() == scheme; }))
    return std::nullopt;
  const std::string_view rest = url.substr(std::max(scheme.size() + 3, url.rfind('@') + 1));
  if (has_part(rest, "?")) return query_mistake(scheme, rest.substr(rest.find('?') + 1));
  if (has_part(rest, "#") && scheme.ends_with("sentinel"))
    return UrlMistake{"'#' is not supported", k_sentinel_form};
  if (has_part(rest, "::") && !has_part(rest, "["))
    return UrlMistake{"an IPv6 address needs brackets", "for example " + scheme + "://[::1]:6379"};
  if (scheme != "redis" && scheme != "rediss") return std::nullopt;
  if (rest.starts_with('/'))
    return UrlMistake{"the host is missing", "write " + scheme + "://HOST, or unix:///PATH for a socket"};
  if (has_part(rest, ","))
    return UrlMistake{scheme + ":// takes one host",
                      "for several use redis-sentinel://, redis-cluster:// or redlock://"};
  return std::nullopt;
}

}  // namespace klock
