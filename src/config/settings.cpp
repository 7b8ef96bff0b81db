// SPDX-License-Identifier: MIT
#include "config/settings.hpp"

#include "config/misplaced_settings.hpp"
#include "config/read_file.hpp"
#include "config/setting_table.hpp"
#include "config/sources.hpp"
#include "config/values/duration.hpp"
#include "config/values/stray_character.hpp"
#include "util/account.hpp"
#include "util/environment.hpp"
#include "util/exit_status.hpp"
#include "util/text/number.hpp"

#include <unistd.h>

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

// Adds klock's TLS settings to those in the URL. A flag replaces the URL's parameter; any other setting only
// fills a gap. If the URL has no sslmode, each of these settings asks for a verified server, as with Redis.
Status add_tls_settings(const Settings& settings, PostgresUrl& url) {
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
  if (!url.ssl_mode &&
      (settings.tls_ca.given() || settings.tls_cert.given() || settings.tls_server_name.given()))
    url.ssl_mode = SslMode::verify_full;
  return {};
}

Status take_url(Settings& settings, const RawValues& values) {
  Setting<std::string>& text = settings.url_text;
  Result<StoreUrl> url = parse_store_url(text.value);
  if (!url && text.origin == Origin::flag && shows_password(text.value)) return password_in_flag();
  if (!url) return wrong_value(text, "url", url.error().what, url.error().hint);
  settings.url = *std::move(url);
  bool in_the_clear = false;
  for (RedisUrl* const server : servers_of(settings.url)) {
    in_the_clear = !server->tls;  // either all servers of a URL use TLS, or none does
    if (in_the_clear) continue;
    server->tls = TlsSettings{settings.tls_ca.value, settings.tls_cert.value, settings.tls_key.value,
                              settings.tls_server_name.value};
  }
  if (in_the_clear) KLOCK_CHECK(refuse_tls_flags(settings, "rediss://HOST"));
  // A setting from another source may be meant for another URL.
  for (const auto* tls : {&settings.tls_ca, &settings.tls_cert})
    if (in_the_clear && tls->given() && tls->origin == text.origin && text.origin != Origin::hold)
      settings.warnings.push_back("warning: " + tls->source() +
                                  " has no effect, as the URL has no TLS; use rediss://");
  if (auto* const postgres = std::get_if<PostgresUrl>(&settings.url))
    KLOCK_CHECK(add_tls_settings(settings, *postgres));
  settings.plain_url = without_login(text.value, Keep::user);
  text.value = redact_url(text.value);
  return take_password(settings, values);
}

// Adapts `wait` and `conflict-exit-code` to the subcommand. In a file these settings are meant for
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

// Drops the values from files that the subcommand does not use. Only `klock flock` needs this. For example,
// `nonblock = true` in a file must not make a flock invocation skip its command where flock(1) would wait.
void drop_unused_file_settings(RawValues& values, std::string_view subcommand) {
  std::erase_if(values, [&](const auto& entry) {
    const Option* const row = find_setting(entry.first);
    return entry.second.from_file() && row != nullptr && !counts_for(*row, subcommand);
  });
}

bool has_lease(const Settings& settings) {
  return !std::holds_alternative<LocalUrl>(settings.url);
}

// Adds a warning if the value seems to contain an accident, such as a stray quote. Does not correct the
// value: other hosts may have the same mistake, and with a corrected value this host would no longer share
// their locks.
void warn_of_accident(const Setting<std::string>& setting, const std::string& name, Settings& settings) {
  if (!setting.given() || setting.origin == Origin::hold) return;
  if (const std::string accident = accident_in(setting.value); !accident.empty())
    settings.warnings.push_back("warning: " + setting.source() + ": the " + name + " " + accident +
                                ", which counts as part of it, so the locks differ from those without it; "
                                "correct it on all hosts at once");
}

// Only a marker is likely to be kept for months. cli/option_warnings.cpp warns of options.
void warn_of_months(const RawValues& values, Settings& settings) {
  for (const auto& [name, given] : values) {
    if (given.origin == Origin::flag || name == "once-ttl" || !ends_with_iso_months(given.value)) continue;
    if (const Option* const row = find_setting(name); row != nullptr && row->value.noun == "duration")
      settings.warnings.push_back("warning: " + given.where + ": " + given.value +
                                  " is taken as months; minutes need a T, as in PT5M");
  }
}

// The lease of `SET ... PX 30000` is in milliseconds, and so are the timeouts of most clients. Whole hours
// are meant as they stand.
void warn_of_milliseconds(const RawValues& values, Settings& settings) {
  const auto check = [&](const char* name, const Setting<Duration>& setting, unsigned round) {
    const auto given = values.find(name);
    if (given == values.end()) return;
    const std::string& text = given->second.value;
    if (const auto number = to_number<unsigned>(text).value_or(0); number % round == 0 && number % 3600 != 0)
      settings.warnings.push_back("warning: " + setting.source() + ": " + text +
                                  " is taken as seconds; write " + text + "ms or " + text + "s");
  };
  check("ttl", settings.ttl, 5000);
  check("store-timeout", settings.store_timeout, 500);
}

// The samples for services name this directory, but its files are no lock files.
void warn_of_cross_user_directory(Settings& settings) {
  const std::string& url = settings.url_text.value;
  if (!has_lease(settings) && (url.ends_with("/lock/klock.all") || url.ends_with("/lock/klock.all/")))
    settings.warnings.push_back(
        "warning: " + settings.url_text.source() +
        ": this directory belongs to the default store, but does not exclude its jobs; "
        "write local: without a directory");
}

// These settings mean nothing without a server.
void warn_of_missing_url(Settings& settings) {
  if (settings.url_text.given()) return;
  const auto warn = [&](const std::string& what) {
    settings.warnings.push_back(
        "warning: " + what +
        " is set, but no URL, so the store is this host; set a URL, or url = \"local:\"");
  };
  if (settings.password_file.given() || !variable_text("KLOCK_PASSWORD_FILE").empty())
    warn("a password file");
  else if (settings.tls_ca.given() || settings.tls_cert.given() || settings.sentinel_user.given())
    warn("an option for TLS or Sentinel");
}

// psql would complete the URL from the variable, and so reach another database than klock does.
void warn_of_default_database(Settings& settings) {
  const auto* const url = std::get_if<PostgresUrl>(&settings.url);
  if (url == nullptr) return;
  const std::string host = variable_text("PGHOST");
  if (!host.empty() && !host.ends_with("/run/postgresql") && host != "localhost" &&
      url->hosts.front().name.empty())
    settings.warnings.emplace_back(
        "warning: klock does not read PGHOST, so the locks are in this host's own server; name the host in "
        "the URL");
  // The variables may describe another server, which is the job's.
  if (!host.empty() && std::ranges::count(url->hosts, host, &PostgresHost::name) == 0) return;
  if (const std::string meant = variable_text("PGDATABASE");
      url->database.empty() && !meant.empty() && meant != url->user)
    settings.warnings.emplace_back(
        "warning: klock does not read PGDATABASE, so the locks are in the database that is named after the "
        "user; name the database in the URL");
  if (!variable_text("PGSERVICE").empty() && (url->database.empty() || url->hosts.front().name.empty()))
    settings.warnings.emplace_back(
        "warning: klock does not read PGSERVICE, so the locks may be in another database than psql would "
        "use; name the host and the database in the URL");
  if (const std::string meant = variable_text("PGUSER");
      url->database.empty() && url->user.empty() && !meant.empty() && meant != account_of(geteuid()).name)
    settings.warnings.emplace_back(
        "warning: klock does not read PGUSER, so the locks are in the database that is named after this "
        "account; name the user and the database in the URL");
  else if (const std::string& server = url->hosts.front().name;
           url->database.empty() && url->user.empty() && !server.empty() && !server.starts_with('/'))
    settings.warnings.emplace_back(
        "warning: the URL names neither a user nor a database, so each account has locks of its own; name "
        "the database in the URL");
  if (const std::string meant = variable_text("PGPORT");
      !meant.empty() && meant != "5432" && std::ranges::none_of(url->hosts, &PostgresHost::has_port))
    settings.warnings.emplace_back(
        "warning: klock does not read PGPORT, so the locks are on port 5432; name the port in the URL");
}

Duration default_kill_after() {
  return parse_duration(find_setting("kill-after")->preset).value_or(Duration::zero());
}

void fit_kill_after(Settings& settings) {
  Setting<Duration>& time = settings.kill_after;
  // If a file only repeats the default, treat the value as the default, which is cut to fit the lease.
  if (time.from_file() && time.value == default_kill_after()) time.origin = Origin::built_in;
  if (!time.given()) time.value = kill_after_within_lease(settings);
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
  if (subcommand == "flock") drop_unused_file_settings(values, subcommand);
  // Later errors quote the path.
  if (const auto key = values.find("tls-key");
      key != values.end() && key->second.value.find("-----BEGIN") != std::string::npos)
    return failure(ErrorKind::config, key->second.where + ": this is a key, and not the path of its file",
                   "write the key to a file, and name that file");
  KLOCK_CHECK(read_settings(values, settings));
  KLOCK_CHECK(take_url(settings, values));
  warn_of_accident(settings.url_text, "URL", settings);
  warn_of_accident(settings.prefix, "prefix", settings);
  if (settings.prefix.origin != Origin::hold && settings.prefix.value.starts_with(':'))
    settings.warnings.push_back("warning: " + settings.prefix.source() + ": the prefix '" +
                                settings.prefix.value + "' seems to lack a part; is a variable empty?");
  warn_of_months(values, settings);
  warn_of_milliseconds(values, settings);
  warn_of_cross_user_directory(settings);
  warn_of_default_database(settings);
  if (const auto config = flags.find("config"); config != flags.end() && was_empty_pipe(config->second.value))
    settings.warnings.emplace_back("warning: --config names an empty pipe; has its writer failed?");
  // A file that was skipped is not used all the same: it could move the locks of an existing service.
  for (const std::string& why : {why_user_file_is_skipped(values), why_usual_files_are_missed(values)})
    if (!why.empty()) settings.warnings.push_back("warning: " + why);
  warn_of_missing_url(settings);
  for (std::string& warning : misplaced_settings(values, subcommand))
    settings.warnings.push_back(std::move(warning));
  fit_waiting(settings, subcommand);
  fit_kill_after(settings);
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

std::vector<std::string> describe_settings(const Settings& settings, std::string_view subcommand) {
  std::vector<std::string> lines = setting_lines(settings, subcommand);
  lines.insert(lines.end(), settings.remarks.begin(), settings.remarks.end());
  return lines;
}

}  // namespace klock
