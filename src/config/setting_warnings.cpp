// SPDX-License-Identifier: MIT
#include "config/setting_warnings.hpp"

#include "config/misplaced_settings.hpp"
#include "config/read_file.hpp"
#include "config/setting_table.hpp"
#include "config/sources.hpp"
#include "config/values/duration.hpp"
#include "config/values/stray_character.hpp"
#include "util/account.hpp"
#include "util/environment.hpp"
#include "util/text/number.hpp"

#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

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
void warn_of_milliseconds(const RawValues& values, std::string_view subcommand, Settings& settings) {
  const auto check = [&](const char* name, const auto& setting, unsigned round) {
    const auto given = values.find(name);
    if (given == values.end()) return;
    const std::string& text = given->second.value;
    if (const auto number = to_number<unsigned>(text).value_or(0); number % round == 0 && number % 3600 != 0)
      settings.warnings.push_back("warning: " + setting.source() + ": " + text +
                                  " is taken as seconds; write " + text + "ms or " + text + "s");
  };
  check("ttl", settings.ttl, 5000);
  check("min-hold", settings.min_hold, 5000);
  check("max-hold", settings.max_hold, 5000);
  // A line from flock(1) has always meant seconds.
  if (subcommand != "flock") check("wait", settings.wait, 5000);
  check("store-timeout", settings.store_timeout, 500);
}

// The samples for services name this directory, but its files are no lock files.
void warn_of_cross_user_directory(Settings& settings) {
  const std::string& url = settings.url_text.value;
  if (std::holds_alternative<LocalUrl>(settings.url) &&
      (url.ends_with("/lock/klock.all") || url.ends_with("/lock/klock.all/")))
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

}  // namespace

void warn_of_settings(const RawValues& flags, const RawValues& values, std::string_view subcommand,
                      Settings& settings) {
  warn_of_accident(settings.url_text, "URL", settings);
  warn_of_accident(settings.prefix, "prefix", settings);
  if (settings.prefix.origin != Origin::hold &&
      (settings.prefix.value.starts_with(':') || settings.prefix.value.ends_with("-:")))
    settings.warnings.push_back("warning: " + settings.prefix.source() + ": the prefix '" +
                                settings.prefix.value + "' seems to lack a part; is a variable empty?");
  warn_of_months(values, settings);
  warn_of_milliseconds(values, subcommand, settings);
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
}

}  // namespace klock
