// SPDX-License-Identifier: MIT
#include "config/settings.hpp"

#include "config/password_sources.hpp"
#include "config/setting_table.hpp"
#include "config/sources.hpp"
#include "config/store_doubts.hpp"
#include "config/url/postgres_url.hpp"
#include "config/values/duration.hpp"
#include "util/environment.hpp"
#include "util/exit_status.hpp"

#include <algorithm>

namespace klock {
namespace {

// Fails if any --tls-* flag was given. Call it for a server's URL that does not demand TLS: a user who gives
// such a flag expects an encrypted connection.
Status refuse_tls_flags(const Settings& settings, const char* example) {
  for (const auto* setting :
       {&settings.tls_ca, &settings.tls_cert, &settings.tls_key, &settings.tls_server_name})
    if (setting->origin == Origin::flag)
      return failure(ErrorKind::usage, setting->where + " is for a URL with TLS, such as " + example);
  return {};
}

// Obeys a PGSSLMODE that demands TLS, so that the password is as safe as with psql. The variable may be meant
// for the job's own database, so it never weakens a setting of klock's.
Status add_tls_variables(Settings& settings, PostgresUrl& url) {
  constexpr char k_hint[] = "correct that, or put an sslmode into klock's URL";
  const std::string text = variable_text("PGSSLMODE");
  const auto mode = parse_ssl_mode(text);
  if (!mode && !text.empty())
    return failure(ErrorKind::config, "PGSSLMODE is '" + text + "', which libpq does not know", k_hint);
  const char* const authority = url.tls.ca.empty() ? variable_if_set("PGSSLROOTCERT") : nullptr;
  url.trusts_system = authority != nullptr && authority == std::string_view("system");
  if (url.trusts_system && mode.value_or(SslMode::verify_full) != SslMode::verify_full)
    return failure(ErrorKind::config, "PGSSLROOTCERT=system needs verify-full, but PGSSLMODE is " + text,
                   k_hint);
  if (!url.trusts_system && mode < SslMode::require) return {};
  url.ssl_mode = url.trusts_system ? SslMode::verify_full : std::max(url.ssl_mode, mode);
  if (mode) settings.libpq_variables.emplace_back("PGSSLMODE");
  if (authority != nullptr) settings.libpq_variables.emplace_back("PGSSLROOTCERT");
  if (authority != nullptr && !url.trusts_system) url.tls.ca = authority;
  return {};
}

// Adds klock's TLS settings to those in the URL. A flag replaces the URL's parameter; any other setting only
// fills a gap. If the URL has no sslmode, each of these settings asks for a verified server, as with Redis.
Status add_tls_settings(Settings& settings, PostgresUrl& url) {
  const bool has_tcp =
      std::any_of(url.hosts.begin(), url.hosts.end(), [](const auto& host) { return !host.is_socket(); });
  if (!has_tcp || url.ssl_mode.value_or(SslMode::require) < SslMode::require)
    return refuse_tls_flags(settings, "postgres://HOST/DB?sslmode=verify-full");
  const auto counts = [](const Setting<std::string>& setting, bool url_has_it) {
    return setting.given() && (!url_has_it || setting.origin >= Origin::hold);
  };
  if (counts(settings.tls_ca, !url.tls.ca.empty() || url.trusts_system)) url.tls.ca = settings.tls_ca.value;
  if (counts(settings.tls_cert, !url.tls.certificate.empty())) {
    url.tls.certificate = settings.tls_cert.value;
    url.tls.key = settings.tls_key.value;
  }
  url.tls.server_name = settings.tls_server_name.value;
  if (url.ssl_mode) return {};
  if (settings.tls_ca.given() || settings.tls_cert.given() || settings.tls_server_name.given())
    url.ssl_mode = SslMode::verify_full;
  return add_tls_variables(settings, url);
}

Status take_url(Settings& settings, const RawValues& values) {
  Setting<std::string>& text = settings.url_text;
  Result<StoreUrl> url = parse_store_url(text.value);
  if (!url && text.origin == Origin::flag && shows_password(text.value)) return password_in_flag();
  if (!url) return wrong_value(text, "url", url.error().what, url.error().hint.text);
  settings.url = *std::move(url);
  bool in_the_clear = false, has_tcp = false;
  for (RedisUrl* const server : servers_of(settings.url)) {
    server->allows_eviction = settings.allow_eviction.value;
    in_the_clear = !server->tls;  // either all servers of a URL use TLS, or none does
    has_tcp = server->socket_path.empty();
    if (in_the_clear) continue;
    server->tls = TlsSettings{settings.tls_ca.value, settings.tls_cert.value, settings.tls_key.value,
                              settings.tls_server_name.value};
  }
  if (in_the_clear) KLOCK_CHECK(refuse_tls_flags(settings, "rediss://HOST"));
  // A setting from another source may be meant for another URL.
  for (const auto* tls : {&settings.tls_ca, &settings.tls_cert})
    if (in_the_clear && has_tcp && tls->given() && tls->origin == text.origin && text.origin != Origin::hold)
      return failure(ErrorKind::config, tls->source() + " is for TLS, but the URL beside it has none",
                     "use rediss://, or remove that setting");
  if (auto* const postgres = std::get_if<PostgresUrl>(&settings.url))
    KLOCK_CHECK(add_tls_settings(settings, *postgres));
  settings.plain_url = without_login(text.value, Keep::user);
  text.value = redact_url(text.value);
  return take_password(settings, values);
}

// Adapts `wait` and `conflict-exit-code` to the subcommand. In a file or a variable these are meant for
// subcommands that take a lock, and not for `klock wait` or `klock force-release`. `klock acquire` ignores a
// file's conflict-exit-code of 0: that value is meant for cron jobs, and would let a shell continue without
// the lock.
void fit_waiting(Settings& settings, std::string_view subcommand) {
  Setting<int>& busy = settings.conflict_exit_code;
  if (busy.from_file() && (subcommand == "wait" || (subcommand == "acquire" && busy.value == 0)))
    busy = {k_exit_busy};
  if (settings.wait.origin == Origin::flag) return;
  if (subcommand == "wait") settings.wait = {};
  if (subcommand == "force-release") settings.wait = {std::chrono::seconds(30)};
}

// Drops the values from files and variables that the subcommand does not use. For example,
// `nonblock = true` in a file must not make a flock invocation skip its command where flock(1) would wait.
void drop_unused_settings(RawValues& values, std::string_view subcommand) {
  std::erase_if(values, [&](const auto& entry) {
    const Option* const row = find_setting(entry.first);
    const bool is_general = entry.second.from_file() || entry.second.origin == Origin::environment;
    return is_general && row != nullptr &&
           (has_item(row->flag_only_for, subcommand) ||
            (has_item("flock, each", subcommand) && !counts_for(*row, subcommand)));
  });
}

bool has_lease(const Settings& settings) {
  return !std::holds_alternative<LocalUrl>(settings.url);
}

Duration default_kill_after() {
  return parse_duration(find_setting("kill-after")->preset).value_or(Duration::zero());
}

}  // namespace

Duration kill_after_within_lease(const Settings& settings) {
  if (!has_lease(settings)) return settings.kill_after.value;
  const auto third = std::chrono::floor<std::chrono::milliseconds>(settings.ttl.value / 3);
  return std::min<Duration>(settings.kill_after.value, third);
}

Duration wanted_kill_after(const Settings& settings) {
  return settings.kill_after.given() ? settings.kill_after.value : default_kill_after();
}

Result<Settings> load_settings(const RawValues& flags, std::string_view subcommand) {
  Settings settings;
  KLOCK_TRY(values, collect_values(flags));
  drop_unused_settings(values, subcommand);
  // Later errors quote the path.
  if (const auto key = values.find("tls-key");
      key != values.end() && key->second.value.find("-----BEGIN") != std::string::npos)
    return failure(ErrorKind::config, key->second.where + ": this is a key, and not the path of its file",
                   "write the key to a file, and name that file");
  KLOCK_CHECK(read_settings(values, settings));
  KLOCK_CHECK(take_url(settings, values));
  find_store_doubts(values, settings);
  fit_waiting(settings, subcommand);
  if (!settings.kill_after.given()) settings.kill_after.value = kill_after_within_lease(settings);
  return settings;
}

bool asks_for_quiet(const RawValues& flags) {
  const auto& [setting, value] = find_setting("quiet")->stands_for;
  const auto given = flags.find(setting);
  return given != flags.end() && given->second.value == value;
}

Status check_kill_after(const Settings& settings) {
  if (!has_lease(settings) || settings.kill_after.value <= settings.ttl.value / 3) return {};
  const bool from_flag = std::max(settings.kill_after.origin, settings.ttl.origin) == Origin::flag;
  return failure(from_flag ? ErrorKind::usage : ErrorKind::config,
                 "kill-after " + format_duration(settings.kill_after.value) + " (" +
                     settings.kill_after.source() + ") is more than a third of the lease, ttl " +
                     format_duration(settings.ttl.value) + " (" + settings.ttl.where +
                     "), so the lease could end before the command is stopped",
                 "use --ttl " + format_duration(settings.kill_after.value * 3) + " or more");
}

bool records_output(const Settings& settings) {
  const auto* const local = std::get_if<LocalUrl>(&settings.url);
  return settings.record_output.value || (local != nullptr && local->directory.empty());
}

std::vector<std::string> describe_settings(const Settings& settings, std::string_view subcommand) {
  std::vector<std::string> lines = setting_lines(settings, subcommand);
  for (const std::string_view variable : settings.libpq_variables)
    lines.push_back(std::string(variable) + " applies");
  lines.insert(lines.end(), settings.remarks.begin(), settings.remarks.end());
  return lines;
}

}  // namespace klock
