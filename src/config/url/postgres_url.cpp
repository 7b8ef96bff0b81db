// SPDX-License-Identifier: MIT
#include "config/url/postgres_url.hpp"

#include "config/values/nearest.hpp"
#include "config/values/option.hpp"
#include "util/text/join.hpp"
#include "util/text/number.hpp"
#include "util/text/percent.hpp"
#include "util/text/split.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr std::string_view k_postgres_start = "postgres://";

// In the order of SslMode.
constexpr std::string_view k_ssl_modes = "disable, allow, prefer, require, verify-ca, verify-full";
constexpr std::string_view k_tls_versions = "TLSv1, TLSv1.1, TLSv1.2, TLSv1.3";

struct KnownParameter {
  std::string_view name;
  std::string_view choices = {};  // empty: any value
  bool is_for_libpq = false;      // libpq gets the value as it is
};

constexpr KnownParameter k_parameters[] = {
    {"host"},
    {"hostaddr"},
    {"port"},
    {"dbname"},
    {"user"},
    {"password"},
    {"passfile"},
    {"sslmode", k_ssl_modes},
    {"sslrootcert"},
    {"sslcert"},
    {"sslkey"},
    {"sslaccept", "strict, accept_invalid_certs"},
    {"target_session_attrs", "any, read-write, primary"},
    {"gssencmode", "disable, prefer"},
    // A server that accepts a direct TLS handshake accepts the usual one too.
    {"sslnegotiation", "postgres, direct"},
    {"options", {}, true},
    {"channel_binding", "disable, prefer, require", true},
    {"sslsni", "0, 1", true},
    {"ssl_min_protocol_version", k_tls_versions, true},
    {"ssl_max_protocol_version", k_tls_versions, true}};

// These configure the pool, the timeouts or the session of another client. None of them changes which
// database is meant, or how safe the connection is.
constexpr std::string_view k_ignored_parameters =
    "application_name, fallback_application_name, client_encoding, connect_timeout, keepalives, "
    "keepalives_idle, keepalives_interval, keepalives_count, tcp_user_timeout, load_balance_hosts, "
    "sslcompression, schema, pgbouncer, connection_limit, pool_timeout, socket_timeout, "
    "statement_cache_size, "
    "max_connection_lifetime, max_idle_connection_lifetime, pool, pool_size, timeout, checkout_timeout, "
    "reaping_frequency, encoding, prepared_statements, advisory_locks, schema_search_path, search_path, "
    "timezone, TimeZone, statement_timeout, charset, serverVersion, conn_max_age, conn_health_checks, "
    "prepared_statement_cache_size, prepare_threshold, pool_max_conns, pool_min_conns, "
    "pool_max_conn_lifetime, "
    "pool_max_conn_idle_time, default_query_exec_mode, binary_parameters, uselibpqcompat, supa, workaround, "
    "currentSchema, ApplicationName, prepareThreshold, reWriteBatchedInserts, connectTimeout, socketTimeout, "
    "loginTimeout, tcpKeepAlive, targetServerType, reconnect, stringtype, preferQueryMode, "
    "defaultRowFetchSize, autosave, preparedStatementCacheQueries, assumeMinServerVersion";

// These are libpq's, and ignoring them would be wrong or less safe than the URL asks.
constexpr std::string_view k_unsupported_parameters =
    "service, sslcrl, sslcrldir, sslpassword, sslcertmode, require_auth, requirepeer, requiressl, "
    "krbsrvname, "
    "gsslib, gssdelegation, replication";

using Parameters = std::map<std::string, std::string>;
template <class T>
using OrMistake = Expected<T, UrlMistake>;

Unexpected<UrlMistake> mistake(std::string reason, std::string hint = {}) {
  return Unexpected(UrlMistake{std::move(reason), std::move(hint)});
}

std::string_view before_first(std::string_view text, char separator) {
  return text.substr(0, text.find(separator));
}

std::string_view after_first(std::string_view text, char separator) {
  return text.substr(std::min(before_first(text, separator).size() + 1, text.size()));
}

// The parts of a URL as they are written.
struct UrlParts {
  std::string user;
  std::string password;
  std::string place;                    // the hosts and the database
  std::vector<std::string> parameters;  // each "name=value"

  explicit UrlParts(std::string_view text) {
    text.remove_prefix(k_postgres_start.size());
    // libpq lets a password contain a plain '?', so only a '/' ends the search for the login.
    if (const std::size_t at = before_first(text, '/').rfind('@'); at != text.npos) {
      user = before_first(text.substr(0, at), ':');
      password = after_first(text.substr(0, at), ':');
      text.remove_prefix(at + 1);
    }
    place = before_first(text, '?');
    parameters = split_at(after_first(text, '?'), '&');
  }

  std::string text() const {
    const std::string login = password.empty() ? user : user + ":" + password;
    return std::string(k_postgres_start) + (login.empty() ? "" : login + "@") + place +
           (parameters.empty() ? "" : "?" + join(parameters, "&"));
  }
};

bool is_parameter(std::string_view parameter, std::string_view name) {
  return percent_decode(before_first(parameter, '=')) == name;
}

// The values of a parameter, as they are written.
std::vector<std::string> values_of(const std::vector<std::string>& written, std::string_view name) {
  std::vector<std::string> values;
  for (const std::string& parameter : written)
    if (is_parameter(parameter, name)) values.emplace_back(after_first(parameter, '='));
  return values;
}

OrMistake<std::string> decoded(std::string_view text) {
  const auto plain = percent_decode(text);
  if (!plain || plain->find('\0') != std::string::npos)
    return mistake("bad percent-encoding", "in a password write % as %25");
  return *plain;
}

// Adds the parameters "host" and "port", each a list, for "host[:port],...".
OrMistake<void> add_hosts(std::string_view list, Parameters& parameters) {
  std::vector<std::string> hosts;
  std::vector<std::string> ports;
  for (const std::string& one : split_at(list, ',')) {
    std::string_view host = before_first(one, ':');
    std::string_view rest = std::string_view(one).substr(host.size());
    if (one.starts_with('[')) {
      if (one.find(']') == one.npos) return mistake("']' is missing");
      host = before_first(one, ']').substr(1);
      rest = after_first(one, ']');
      if (host.empty()) return mistake("no IPv6 address between '[' and ']'");
      if (!rest.empty() && !rest.starts_with(':')) return mistake("after ']' only :PORT is allowed");
    } else if (std::count(one.begin(), one.end(), ':') > 1) {
      return mistake("a host has several ':'",
                     "an IPv6 address needs brackets, as in postgres://[::1]:5432/DB");
    }
    KLOCK_TRY(name, decoded(host));
    hosts.push_back(std::move(name));
    ports.emplace_back(after_first(rest, ':'));
  }
  parameters["host"] = join(hosts, ",");
  parameters["port"] = join(ports, ",");
  return {};
}

// `may_quote` is false if `name` could be a piece of a password.
UrlMistake unknown_parameter(const std::string& name, bool may_quote) {
  if (has_item(k_unsupported_parameters, name))
    return {"klock does not support the parameter '" + name + "'", "remove it from klock's URL"};
  if (!may_quote) return {"a parameter is unknown", "in a password write & as %26, / as %2F and ? as %3F"};
  std::vector<std::string_view> names;
  for (const KnownParameter& known : k_parameters) names.push_back(known.name);
  std::string nearest(nearest_word(name, names));
  // Without these, the URL would name another database or server.
  if (has_item("database, db", name)) nearest = "dbname";
  if (has_item("unix_sock, socket", name)) nearest = "host";
  return {"unknown parameter '" + name.substr(0, 40) + "'",
          nearest.empty() ? "remove it from klock's URL" : "did you mean " + nearest + "?"};
}

// Returns "true" or "false" for any usual spelling of these, and other text unchanged.
std::string plain_boolean(const std::string& value) {
  const std::string lower = usual_spelling(value);
  if (has_item("true, 1, on, yes", lower)) return "true";
  return has_item("false, 0, off, no", lower) ? "false" : value;
}

// Translates how JDBC, node-postgres and asyncpg ask for TLS.
void use_libpq_words(std::string& name, std::string& value) {
  if (name == "ssl") {
    name = "sslmode";
    if (value == "true") value = "require";
    if (value == "false") value = "disable";
  }
  if (name == "channelBinding") name = "channel_binding";
  if (name == "sslmode" && value == "no-verify") value = "require";
}

// "?schema=public?sslmode=require" comes of appending to a URL, and must not lose its sslmode.
bool swallows_a_parameter(std::string_view name, std::string_view value) {
  if (name == "password" || name == "sslpassword") return false;
  return (name == "options" ? after_first(value, '?') : value).find('=') != value.npos;
}

OrMistake<void> add_parameters(const std::vector<std::string>& written, Parameters& parameters) {
  // A password with a plain '/' and '?' turns into parameters, one of which then has the login's '@'.
  bool may_be_password = join(written, "&").find('@') != std::string::npos;
  for (const std::string& parameter : written) {
    KLOCK_TRY(name, decoded(before_first(parameter, '=')));
    KLOCK_TRY(value, decoded(after_first(parameter, '=')));
    if (parameter.find('=') == parameter.npos)
      return mistake("a parameter has no '='", "in a password write & as %26");
    if (swallows_a_parameter(name, after_first(parameter, '=')))
      return mistake("the value of a parameter has a second '='",
                     "write ?NAME=VALUE&NAME=VALUE, with one '?'");
    if (name == "ssl") value = plain_boolean(value);
    if (has_item(k_ignored_parameters, name) || name.starts_with("x-")) continue;  // x-: golang-migrate
    // "ssl=true" only asks for TLS, and must not weaken an sslmode beside it.
    if (name == "ssl" && parameters.contains("sslmode") &&
        (value != "true" || !has_item("disable, allow, prefer", parameters["sslmode"])))
      continue;
    use_libpq_words(name, value);
    // Of its two spellings, neither may weaken the other.
    if (name == "channel_binding" && parameters[name] == "require" &&
        !values_of(written, "channelBinding").empty())
      continue;
    const auto* const known = std::find_if(std::begin(k_parameters), std::end(k_parameters),
                                           [&](const KnownParameter& one) { return one.name == name; });
    if (known == std::end(k_parameters)) return Unexpected(unknown_parameter(name, !may_be_password));
    if (!known->choices.empty() && !has_item(known->choices, value))
      return mistake("klock does not support this value of '" + name + "'",
                     "use one of " + std::string(known->choices));
    may_be_password |= name == "password";
    parameters[name] = std::move(value);
  }
  return {};
}

// SQLAlchemy writes "host=a:5432&host=b:5433". Beside libpq's own ports or lists, the last host= counts
// alone.
void take_repeated_hosts(const std::vector<std::string>& written, Parameters& parameters) {
  std::vector<std::string> hosts = values_of(written, "host");
  if (hosts.empty() || !values_of(written, "port").empty() || parameters.contains("hostaddr")) return;
  std::vector<std::string> ports;
  bool has_port = false;
  for (std::string& host : hosts) {
    host = percent_decode(host).value_or("");
    has_port = !host.starts_with('/') && std::ranges::count(host, ':') == 1;
    ports.push_back(has_port ? std::string(after_first(host, ':')) : parameters["port"]);
    if ((host + ports.back()).find(',') != std::string::npos) return;
    if (has_port) host.erase(host.find(':'));
  }
  // libpq uses only the last host of such a URL, so that is where the data is.
  if (!has_port)
    for (auto* const list : {&hosts, &ports}) std::rotate(list->begin(), list->end() - 1, list->end());
  parameters["host"] = join(hosts, ",");
  parameters["port"] = join(ports, ",");
}

// django-environ writes "postgres://USER@//DIRECTORY/DATABASE" for a socket, as for Cloud SQL.
void take_socket_path(const UrlParts& parts, Parameters& parameters) {
  std::string& path = parameters["dbname"];
  const std::size_t slash = path.rfind('/');
  if (!parts.place.starts_with("//") || slash == 0 || !values_of(parts.parameters, "host").empty()) return;
  parameters["host"] = path.substr(0, slash);
  path.erase(0, slash + 1);
}

// All that the URL says, as libpq's parameters.
OrMistake<Parameters> parameters_of(const UrlParts& parts) {
  Parameters parameters;
  for (const auto& [name, written] : {std::pair<const char*, std::string_view>{"user", parts.user},
                                      {"password", parts.password},
                                      {"dbname", after_first(parts.place, '/')}}) {
    KLOCK_TRY(value, decoded(written));
    parameters[name] = std::move(value);
  }
  KLOCK_CHECK(add_hosts(before_first(parts.place, '/'), parameters));
  take_socket_path(parts, parameters);
  KLOCK_CHECK(add_parameters(parts.parameters, parameters));
  take_repeated_hosts(parts.parameters, parameters);
  return parameters;
}

// The parts of a list with commas, including the empty ones.
std::vector<std::string> list_items(std::string_view list) {
  std::vector<std::string> items{std::string(before_first(list, ','))};
  while (list.find(',') != list.npos) {
    list = after_first(list, ',');
    items.emplace_back(before_first(list, ','));
  }
  return items;
}

bool has_invalid_character(const PostgresHost& host) {
  const std::string_view forbidden = host.is_socket() ? "" : " /@?#[]\\\"'<>=&";
  const std::string both = host.name + host.address;
  return std::any_of(both.begin(), both.end(), [=](char c) {
    return static_cast<unsigned char>(c) < 0x20 || c == '\x7f' || forbidden.find(c) != forbidden.npos;
  });
}

OrMistake<std::vector<PostgresHost>> hosts_in(Parameters& parameters) {
  std::vector<std::string> names = list_items(parameters["host"]);
  std::vector<std::string> addresses = list_items(parameters["hostaddr"]);
  std::vector<std::string> ports = list_items(parameters["port"]);
  if (parameters["host"].empty()) names = addresses;
  if (parameters["hostaddr"].empty()) addresses.resize(names.size());
  if (ports.size() == 1) ports.assign(names.size(), std::string(ports.front()));
  if (addresses.size() != names.size() || ports.size() != names.size())
    return mistake("the lists of hosts, addresses and ports differ in length");
  std::vector<PostgresHost> hosts;
  for (std::size_t i = 0; i < names.size(); ++i) {
    PostgresHost host{names[i].empty() ? addresses[i] : names[i], addresses[i]};
    if (!ports[i].empty()) host.port = to_number<std::uint16_t>(ports[i]).value_or(0);
    if (host.port == 0)
      return mistake("the port must be a number from 1 to 65535",
                     "after '://' write [USER[:PASSWORD]@]HOST[:PORT]/DATABASE");
    if (has_invalid_character(host)) return mistake("the host name has an invalid character");
    hosts.push_back(std::move(host));
  }
  return hosts;
}

OrMistake<void> take_tls_parameters(Parameters& parameters, PostgresUrl& url) {
  url.ssl_mode = parse_ssl_mode(parameters["sslmode"]);
  if (parameters["sslaccept"] == "strict" && url.ssl_mode != SslMode::disable)
    url.ssl_mode = SslMode::verify_full;
  url.tls = {parameters["sslrootcert"], parameters["sslcert"], parameters["sslkey"]};
  if (url.tls.ca != "system") return {};
  if (url.ssl_mode.value_or(SslMode::verify_full) != SslMode::verify_full)
    return mistake("sslrootcert=system needs sslmode=verify-full",
                   "anybody can get a certificate from a public CA, so the name must be checked");
  url.ssl_mode = SslMode::verify_full;
  url.tls.ca.clear();
  url.trusts_system = true;
  return {};
}

}  // namespace

std::optional<SslMode> parse_ssl_mode(std::string_view text) {
  const std::vector<std::string_view> modes = items_of(k_ssl_modes);
  const auto mode = std::ranges::find(modes, text);
  return mode != modes.end() ? std::optional(static_cast<SslMode>(mode - modes.begin())) : std::nullopt;
}

bool is_postgres_url(std::string_view text) {
  return text.starts_with(k_postgres_start);
}

bool is_postgres_scheme(std::string_view scheme) {
  const std::string_view driver = after_first(scheme, '+');
  return has_item("postgres, postgresql, postgis, pgsql, ecto, jdbc:postgresql", before_first(scheme, '+')) &&
         driver.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") == driver.npos;
}

std::string with_postgres_scheme(std::string text) {
  const bool is_jdbc = usual_spelling(before_first(text, ':')) == "jdbc";
  text.replace(0, text.find("://"), "postgres");
  if (!is_jdbc) return text;
  UrlParts parts(text);
  for (std::string& parameter : parts.parameters) {
    // JDBC's ssl=true checks the server's certificate, unlike that of other clients.
    if (parameter == "ssl=true" && text.find("sslmode=") == text.npos) parameter = "sslmode=verify-full";
    // JDBC reads a '+' as a space.
    for (std::size_t at = 0; parameter.starts_with("options=") && (at = parameter.find('+')) != text.npos;)
      parameter.replace(at, 1, "%20");
  }
  return parts.text();
}

Expected<PostgresUrl, UrlMistake> parse_postgres_url(std::string_view text) {
  const UrlParts parts(text);
  // In "host?password=a@b" the '@' may end a login, or belong to a parameter.
  if (after_first(parts.user + parts.password, '?').find('=') != text.npos)
    return mistake("'@' after '?'", "in a password or parameter write ? as %3F and @ as %40");
  if (parts.place.find('@') != text.npos)
    return mistake("'@' after '/'", "in a password write / as %2F and @ as %40");
  // A password must not become part of a name, which messages show.
  const auto hides_password = [](std::string_view part) { return part.find("password=", 1) != part.npos; };
  if (hides_password(parts.place) ||
      std::any_of(parts.parameters.begin(), parts.parameters.end(), [&](const std::string& one) {
        return !is_parameter(one, "password") && !is_parameter(one, "sslpassword") && hides_password(one);
      }))
    return mistake("'password=' does not begin a parameter", "write ?NAME=VALUE&NAME=VALUE");
  KLOCK_TRY(parameters, parameters_of(parts));
  KLOCK_TRY(hosts, hosts_in(parameters));

  PostgresUrl url;
  url.hosts = std::move(hosts);
  url.user = parameters["user"];
  url.password = Secret(parameters["password"]);
  url.database = parameters["dbname"];
  url.passfile = parameters["passfile"];
  KLOCK_CHECK(take_tls_parameters(parameters, url));
  for (const KnownParameter& known : k_parameters)
    if (const std::string name(known.name); known.is_for_libpq && parameters.contains(name))
      url.for_libpq.emplace(name, parameters[name]);
  return url;
}

bool has_postgres_password(std::string_view text) {
  const UrlParts parts(text);
  // A password with a plain '/' makes the URL malformed, but is a password all the same.
  const bool has_cut_password =
      parts.place.find(':') < parts.place.rfind('@') && parts.place.find('@') != text.npos;
  return !parts.password.empty() || has_cut_password ||
         std::any_of(parts.parameters.begin(), parts.parameters.end(), [](const std::string& parameter) {
           return is_parameter(parameter, "password") && !after_first(parameter, '=').empty();
         });
}

std::string hide_postgres_password(std::string_view text) {
  UrlParts parts(text);
  if (!parts.password.empty()) parts.password = "***";
  for (std::string& parameter : parts.parameters)
    if (is_parameter(parameter, "password")) parameter = "password=***";
  return parts.text();
}

std::string without_postgres_login(std::string_view text, Keep keep) {
  UrlParts parts(text);
  parts.password.clear();
  const bool has_database =
      !after_first(parts.place, '/').empty() ||
      std::any_of(parts.parameters.begin(), parts.parameters.end(),
                  [](const std::string& parameter) { return is_parameter(parameter, "dbname"); });
  if (!has_database) keep = Keep::user;
  if (keep == Keep::nothing) parts.user.clear();
  std::erase_if(parts.parameters, [=](const std::string& parameter) {
    return is_parameter(parameter, "password") || (keep == Keep::nothing && is_parameter(parameter, "user"));
  });
  return parts.text();
}

std::string describe_postgres_url(const PostgresUrl& url) {
  std::vector<std::string> hosts;
  for (const PostgresHost& host : url.hosts) {
    std::string name = percent_encode(host.name, [](char c) { return c != '/'; });
    if (name.find(':') != name.npos) name = "[" + name + "]";
    hosts.push_back(name + ":" + std::to_string(host.port));
  }
  const std::string login = url.user + (url.password.empty() ? "" : ":***");
  return std::string(k_postgres_start) + (login.empty() ? "" : login + "@") + join(hosts, ",") +
         (url.database.empty() ? "" : "/" + url.database);
}

}  // namespace klock
