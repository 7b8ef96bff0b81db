// SPDX-License-Identifier: MIT
#include "config/url/store_url.hpp"

#include "config/url/postgres_url.hpp"
#include "config/url/url_advice.hpp"
#include "config/values/nearest.hpp"
#include "config/values/option.hpp"
#include "util/text/number.hpp"
#include "util/text/percent.hpp"

#include <strings.h>
#include <sys/un.h>

#include <algorithm>
#include <string_view>

namespace klock {
namespace {

constexpr std::string_view k_hidden = "***";
constexpr std::uint16_t k_sentinel_port = 26379;

using Wrong = UrlMistake;
using Parsed = Expected<StoreUrl, Wrong>;

Unexpected<Wrong> malformed(std::string reason, std::string hint = {}) {
  return Unexpected<Wrong>(Wrong{std::move(reason), std::move(hint)});
}

std::optional<std::string_view> after(std::string_view text, std::string_view start) {
  if (!text.starts_with(start)) return std::nullopt;
  return text.substr(start.size());
}

std::optional<int> parse_number(std::string_view text, int most) {
  const std::optional<int> value = to_number<int>(text);
  return value && text.front() != '-' && *value <= most ? value : std::nullopt;
}

constexpr int k_most_databases = 1'000'000;

std::optional<int> parse_database(std::string_view text) {
  return parse_number(text, k_most_databases);
}

int hex_value(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  if (c >= 'a' && c <= 'f') return c - 'a' + 10;
  if (c >= 'A' && c <= 'F') return c - 'A' + 10;
  return -1;
}

bool is_control(char c) {
  return static_cast<unsigned char>(c) < 0x20 || c == '\x7f';
}

bool is_host(std::string_view host) {
  return !host.empty() && std::none_of(host.begin(), host.end(), [](char c) {
    return is_control(c) || std::string_view(" ,:@?#%[]\\\"'<>").find(c) != std::string_view::npos;
  });
}

bool is_address(std::string_view address) {
  return !address.empty() && std::all_of(address.begin(), address.end(), [](char c) {
    return hex_value(c) >= 0 || c == ':' || c == '.' || c == '%' || (c >= 'a' && c <= 'z');
  });
}

Parsed parse_local(std::string_view rest) {
  if (rest.empty()) return LocalUrl{};
  const bool has_host = rest.starts_with("//") && !rest.starts_with("///");
  if (rest.front() != '/' || has_host)
    return malformed("the directory must be an absolute path", "for example local:/srv/locks");
  if (std::any_of(rest.begin(), rest.end(), is_control)) return malformed("control character in the path");
  return LocalUrl{std::string(rest.substr(rest.find_last_of('/', rest.find_first_not_of('/'))))};
}

// Parses "user:password" into `url`. Returns false if the percent-encoding is invalid.
bool take_login(std::string_view login, RedisUrl& url) {
  const std::size_t colon = std::min(login.find(':'), login.size());
  const auto user = percent_decode(login.substr(0, colon));
  const auto password = percent_decode(login.substr(std::min(colon + 1, login.size())));
  if (!user || !password) return false;
  url.user = *user;
  url.password = Secret(*password);
  return true;
}

// Parses "host", "host:port" or "[address]:port" into `url`. Returns what is wrong, or "" on success.
std::string take_endpoint(std::string_view endpoint, RedisUrl& url) {
  std::string_view port;
  if (endpoint.starts_with('[')) {
    const std::size_t close = endpoint.find(']');
    if (close == std::string_view::npos) return "']' is missing";
    url.host = endpoint.substr(1, close - 1);
    port = endpoint.substr(close + 1);
    if (!is_address(url.host)) return "no IPv6 address between '[' and ']'";
    if (!port.empty() && port.front() != ':') return "after ']' only :PORT is allowed";
  } else {
    const std::size_t colon = std::min(endpoint.find(':'), endpoint.size());
    url.host = endpoint.substr(0, colon);
    port = endpoint.substr(colon);
    if (url.host.empty()) return "the host is missing";
    if (!is_host(url.host)) return "the host name has an invalid character";
  }
  if (port.empty()) return {};
  const std::optional<int> number = parse_number(port.substr(1), 65535);
  if (!number || *number == 0) return "the port must be a number from 1 to 65535";
  url.port = static_cast<std::uint16_t>(*number);
  return {};
}

// The hosts and the path of "[user[:password]@]hosts/path". The login is not kept here: take_place() puts it
// into its parameter `url`.
struct Place {
  std::string_view hosts;
  std::string_view path;
};
Expected<Place, Wrong> take_place(std::string_view rest, RedisUrl& url) {
  const std::size_t slash = std::min(rest.find('/'), rest.size());
  std::string_view authority = rest.substr(0, slash);
  const std::string_view path = rest.substr(std::min(slash + 1, rest.size()));
  if (path.find('@') != std::string_view::npos)
    return malformed("'@' after '/'", "in a password write / as %2F and @ as %40");
  if (const std::size_t at = authority.rfind('@'); at != std::string_view::npos) {
    // The end of such a password would be taken for the host, and so be shown and sent to a name server.
    if (authority.find("password=", authority.find('?')) < at)
      return Unexpected(query_mistake("redis", "password="));
    if (!take_login(authority.substr(0, at), url))
      return malformed("bad percent-encoding before '@'", "in a password write % as %25");
    authority.remove_prefix(at + 1);
  }
  return Place{authority, path};
}

Parsed parse_socket(std::string_view rest) {
  RedisUrl url;
  if (!rest.starts_with('/')) {
    const auto place = take_place(rest, url);
    if (!place) return Unexpected<Wrong>(place.error());
    if (place->hosts.empty() && rest.find('/') != std::string_view::npos) rest.remove_prefix(rest.find('/'));
  }
  if (const std::size_t question = rest.find('?'); question != std::string_view::npos) {
    const auto database = after(rest.substr(question), "?db=");
    const std::optional<int> number = database ? parse_database(*database) : std::nullopt;
    if (!number) return malformed("after '?' only db=N is allowed");
    url.database = *number;
    rest = rest.substr(0, question);
  }
  if (!rest.starts_with('/') || rest == "/")
    return malformed("the path must be absolute", "for example unix:///run/redis/redis.sock");
  if (std::any_of(rest.begin(), rest.end(), is_control)) return malformed("control character in the path");
  if (rest.size() >= sizeof(sockaddr_un::sun_path)) return malformed("the path is too long for a socket");
  url.socket_path = rest;
  return url;
}

// Returns the mistake if a URL with several hosts has more than one '@', or a comma before its '@'; otherwise
// nullopt. A host before the login would be read as part of the user name.
std::optional<Wrong> misplaced_login(std::string_view rest) {
  if (std::count(rest.begin(), rest.end(), '@') > 1)
    return Wrong{"several '@'", "use one login, before all hosts; in a password write @ as %40"};
  const std::size_t separator = rest.substr(0, rest.rfind('@')).find_first_of(",/");
  if (rest.find('@') == std::string_view::npos || separator == std::string_view::npos ||
      rest[separator] != ',')
    return std::nullopt;
  return Wrong{"the login is not in front of the first host",
               "use one login, before all hosts; in a password write , as %2C"};
}

constexpr char k_only_database[] = "after the hosts only /DB, a number, is allowed";

// Stores the database number in `path` in `url`; an empty `path` means 0. Returns false if `path` is anything
// else.
bool take_database(std::string_view path, RedisUrl& url) {
  const std::optional<int> database = path.empty() ? 0 : parse_database(path);
  url.database = database.value_or(0);
  return database.has_value();
}

Parsed parse_tcp(std::string_view rest) {
  RedisUrl url;
  const auto place = take_place(rest, url);
  if (!place) return Unexpected<Wrong>(place.error());
  if (const std::string wrong = take_endpoint(place->hosts, url); !wrong.empty())
    return malformed(wrong, "after '://' write [USER[:PASSWORD]@]HOST[:PORT][/DB]");
  if (!take_database(place->path, url)) return malformed("after the host only /DB, a number, is allowed");
  return url;
}

// Parses "host[:port],..." and appends to `servers` a copy of `like` for each host. Returns what is wrong, or
// "" on success.
std::string take_endpoints(std::string_view hosts, const RedisUrl& like, std::vector<RedisUrl>& servers) {
  for (;;) {
    const std::size_t comma = std::min(hosts.find(','), hosts.size());
    RedisUrl& server = servers.emplace_back(like);
    if (std::string wrong = take_endpoint(hosts.substr(0, comma), server); !wrong.empty()) return wrong;
    if (comma == hosts.size()) return {};
    hosts.remove_prefix(comma + 1);
  }
}

Parsed parse_cluster(std::string_view rest) {
  if (auto wrong = misplaced_login(rest)) return Unexpected<Wrong>(*std::move(wrong));
  RedisUrl login;
  const auto place = take_place(rest, login);
  if (!place) return Unexpected<Wrong>(place.error());
  if (!take_database(place->path, login)) return malformed(k_only_database);
  ClusterUrl url;
  if (const std::string wrong = take_endpoints(place->hosts, login, url.nodes); !wrong.empty())
    return malformed(wrong);
  return url;
}

// Refuses a server that is named twice, because that server would have two votes.
Parsed parse_redlock(std::string_view rest) {
  if (auto wrong = misplaced_login(rest)) return Unexpected<Wrong>(*std::move(wrong));
  RedisUrl like;
  const auto place = take_place(rest, like);
  if (!place) return Unexpected<Wrong>(place.error());
  if (!take_database(place->path, like)) return malformed(k_only_database);
  RedlockUrl url;
  if (const std::string wrong = take_endpoints(place->hosts, like, url.servers); !wrong.empty())
    return malformed(wrong);
  for (auto one = url.servers.begin(); one != url.servers.end(); ++one)
    if (std::any_of(url.servers.begin(), one, [&](const RedisUrl& other) {
          return strcasecmp(other.host.c_str(), one->host.c_str()) == 0 && other.port == one->port;
        }))
      return malformed("a server is named twice");
  if (url.servers.size() < k_fewest_redlock_servers)
    return malformed("a Redlock with fewer than " + std::to_string(k_fewest_redlock_servers) +
                         " servers is no better than one server",
                     "name three or five independent servers, or use redis://");
  return url;
}

bool is_master_name(std::string_view name) {
  return !name.empty() && name.size() <= 200 && std::none_of(name.begin(), name.end(), [](char c) {
    return is_control(c) || std::string_view(" /?#%").find(c) != std::string_view::npos;
  });
}

Parsed parse_sentinel(std::string_view rest) {
  SentinelUrl url;
  if (auto wrong = misplaced_login(rest)) return Unexpected<Wrong>(*std::move(wrong));
  auto place = take_place(rest, url.server);
  if (!place) return Unexpected<Wrong>(place.error());
  RedisUrl sentinel;
  sentinel.port = k_sentinel_port;
  if (const std::string wrong = take_endpoints(place->hosts, sentinel, url.sentinels); !wrong.empty())
    return malformed(wrong);
  const std::size_t slash = std::min(place->path.find('/'), place->path.size());
  const std::string_view master = place->path.substr(0, slash);
  if (!is_master_name(master))
    return malformed("the master's name is missing after the hosts",
                     "for example redis-sentinel://s1,s2,s3/mymaster");
  url.master = master;
  if (slash < place->path.size()) {
    const std::optional<int> database = parse_database(place->path.substr(slash + 1));
    if (!database) return malformed("after the master's name only /DB, a number, is allowed");
    url.server.database = *database;
  }
  return url;
}

// The scheme of `text` without its ':', or "" if `text` does not begin with a scheme.
std::string_view scheme_of(std::string_view text) {
  const std::size_t end = text.find_first_not_of("abcdefghijklmnopqrstuvwxyz-");
  return end != std::string_view::npos && text[end] == ':' ? text.substr(0, end) : std::string_view();
}

// The length of the leading part of `text` that can be shown: the host, and the port if that is at most five
// digits. The rest may contain a password.
std::size_t harmless_length(std::string_view text) {
  const std::size_t colon = text.find(':');
  const std::size_t end = std::min({text.find_first_of("/?#"), text.size()});
  // A password may follow a blank or '=', as in "host -a PASSWORD" or "host,password=PASSWORD".
  if (const std::size_t more = text.find_first_of(" \t="); more < std::min(colon, end)) return more;
  if (colon >= end) return end;
  const std::string_view port = text.substr(colon + 1, end - colon - 1);
  const bool digits = port.size() <= 5 && port.find_first_not_of("0123456789") == std::string_view::npos;
  return digits ? end : colon;
}

Parsed with_tls(Parsed parsed) {
  if (parsed)
    for (RedisUrl* const server : servers_of(*parsed)) server->tls.emplace();
  return parsed;
}

Parsed parse(const std::string& text) {
  if (text.empty()) return malformed("it is empty", "local: is this host's store");
  const std::string usual = with_usual_scheme(text);
  const std::string_view whole = usual;
  if (const auto rest = after(whole, "local:")) return parse_local(*rest);
  if (const auto rest = after(whole, "redis://")) return parse_tcp(*rest);
  if (const auto rest = after(whole, "rediss://")) return with_tls(parse_tcp(*rest));
  if (const auto rest = after(whole, "redis-sentinel://")) return parse_sentinel(*rest);
  if (const auto rest = after(whole, "rediss-sentinel://")) return with_tls(parse_sentinel(*rest));
  if (const auto rest = after(whole, "redis-cluster://")) return parse_cluster(*rest);
  if (const auto rest = after(whole, "rediss-cluster://")) return with_tls(parse_cluster(*rest));
  if (const auto rest = after(whole, "unix://")) return parse_socket(*rest);
  if (const auto rest = after(whole, "redlock://")) return parse_redlock(*rest);
  if (const auto rest = after(whole, "redlocks://")) return with_tls(parse_redlock(*rest));
  if (is_postgres_url(whole))
    return parse_postgres_url(whole).transform([](PostgresUrl url) { return StoreUrl(std::move(url)); });
  return Unexpected<Wrong>(scheme_mistake(whole));
}

// Whether the scheme of the well-formed URL `text` allows a login. In "local:" and "unix:///" URLs an '@' is
// part of the path. `text` must have passed through with_usual_scheme().
bool may_have_login(std::string_view text) {
  return !text.starts_with("local:") && !text.starts_with("unix:///");
}

// Replaces the password by "***". A login without a colon is hidden completely: it may be a password whose
// colon was forgotten.
std::string redact_well_formed(std::string_view text) {
  if (is_postgres_url(text)) return hide_postgres_password(text);
  const std::size_t start = text.find("://");
  const std::size_t at = text.rfind('@');
  if (!may_have_login(text) || at == std::string_view::npos) return std::string(text);
  const std::string_view login = text.substr(start + 3, at - start - 3);
  const std::size_t colon = login.find(':');
  std::string shown(text.substr(0, start + 3));
  if (colon != std::string_view::npos) shown.append(login.substr(0, colon + 1));
  return shown.append(k_hidden).append(text.substr(at));
}

std::string redact_malformed(std::string_view text) {
  std::string shown;
  if (const std::size_t separator = text.find("://");
      separator != std::string_view::npos && separator == scheme_of(text).size()) {
    shown = text.substr(0, separator + 3);
    text.remove_prefix(separator + 3);
  }
  if (const std::size_t at = text.rfind('@'); at != std::string_view::npos) {
    // In "?password=a@b" the password goes on after the '@'.
    if (text.find('=', text.find('?')) < at) return shown.append(k_hidden);
    shown.append(k_hidden) += '@';
    text.remove_prefix(at + 1);
  }
  const std::size_t harmless = harmless_length(text);
  shown += text.substr(0, harmless);
  if (harmless < text.size()) shown.append(1, text[harmless]).append(k_hidden);
  return shown;
}

}  // namespace

std::string with_usual_scheme(std::string text) {
  const std::size_t colon = text.find(':');
  if (colon == std::string::npos) return text;
  if (const std::size_t end = text.find("://");
      end != std::string::npos && is_postgres_scheme(usual_spelling(std::string_view(text).substr(0, end))))
    return with_postgres_scheme(std::move(text));
  std::string scheme = usual_spelling(std::string_view(text).substr(0, colon));
  if (scheme.starts_with("valkey")) scheme.replace(0, 6, "redis");
  // Celery needs this parameter, which asks for the checks that klock always makes.
  if (const std::size_t query = text.rfind('?');
      scheme.starts_with("rediss") && query != std::string::npos &&
      has_item("?ssl_cert_reqs=required, ?ssl_cert_reqs=CERT_REQUIRED", text.substr(query)))
    text.erase(query);
  if (text.compare(0, colon, scheme) == 0) return text;
  const bool is_ours = has_item(
      "local, unix, redis, rediss, redis-sentinel, rediss-sentinel, redis-cluster, rediss-cluster, redlock, "
      "redlocks",
      scheme);
  // Require "://", because in "valkey:6379" the word before the colon is a host name and not a scheme.
  return is_ours && (scheme == "local" || text.compare(colon, 3, "://") == 0) ? text.replace(0, colon, scheme)
                                                                              : text;
}

Result<StoreUrl> parse_store_url(const std::string& text) {
  Parsed parsed = parse(text);
  if (parsed) return *std::move(parsed);
  const Wrong wrong = usual_mistake(with_usual_scheme(text)).value_or(parsed.error());
  return failure(ErrorKind::usage,
                 "the store URL '" + excerpt(redact_url(text)) + "' is wrong: " + wrong.reason, wrong.hint);
}

std::vector<RedisUrl*> servers_of(StoreUrl& url) {
  std::vector<RedisUrl*> servers;
  if (auto* const redis = std::get_if<RedisUrl>(&url)) servers.push_back(redis);
  if (auto* const sentinel = std::get_if<SentinelUrl>(&url)) {
    for (RedisUrl& one : sentinel->sentinels) servers.push_back(&one);
    servers.push_back(&sentinel->server);
  }
  if (auto* const cluster = std::get_if<ClusterUrl>(&url))
    for (RedisUrl& node : cluster->nodes) servers.push_back(&node);
  if (auto* const redlock = std::get_if<RedlockUrl>(&url))
    for (RedisUrl& server : redlock->servers) servers.push_back(&server);
  return servers;
}

std::vector<Password*> passwords_of(StoreUrl& url) {
  if (auto* const postgres = std::get_if<PostgresUrl>(&url)) return {&postgres->password};
  if (auto* const sentinel = std::get_if<SentinelUrl>(&url)) return {&sentinel->server.password};
  std::vector<Password*> passwords;
  for (RedisUrl* const server : servers_of(url)) passwords.push_back(&server->password);
  return passwords;
}

std::string without_login(std::string text, Keep keep) {
  text = with_usual_scheme(std::move(text));
  if (is_postgres_url(text)) return without_postgres_login(text, keep);
  const std::size_t at = text.rfind('@');
  const std::size_t start = text.find("://") + 3;
  if (!may_have_login(text) || text.find("://") == std::string::npos || at == std::string::npos || at < start)
    return text;
  const std::size_t from = keep == Keep::user ? std::min(text.find(':', start), at) : start;
  return text.erase(from, at - from + (from == start ? 1 : 0));
}

bool shows_password(const std::string& text) {
  if (const std::string usual = with_usual_scheme(text); is_postgres_url(usual))
    return has_postgres_password(usual);
  const std::string_view before = std::string_view(text).substr(0, std::min(text.rfind('@'), text.size()));
  if (before.size() == text.size()) return false;
  const std::size_t scheme = before.find(":/");
  const std::size_t start = scheme == before.npos ? 0 : scheme + 1;
  if (before.substr(start).starts_with("///")) return false;  // a path
  for (auto colon = before.find(':', start); colon < before.size() - 1; colon = before.find(':', colon + 1)) {
    const std::size_t end = before.find_first_of(",/", colon);
    const bool is_port = before.find_first_not_of("0123456789", colon + 1) == end;
    const bool in_address = before.find(']', colon) < end;
    if (end == before.npos || !(is_port || in_address)) return true;
  }
  return false;
}

std::string redact_url(const std::string& text) {
  const std::string usual = with_usual_scheme(text);
  return parse(usual) ? redact_well_formed(usual) : redact_malformed(usual);
}

}  // namespace klock
