// SPDX-License-Identifier: MIT
#include "config/setting_warnings.hpp"

#include "config/read_file.hpp"
#include "config/sources.hpp"
#include "config/values/stray_character.hpp"
#include "util/environment.hpp"

namespace klock {
namespace {

// A shell removes quotes, spaces and comments, but cron and `docker --env-file` pass them on. The value is
// not corrected: other hosts may have the same text, and this host would no longer share their locks.
void warn_of_stray_text(const Setting<std::string>& setting, const std::string& name, Settings& settings) {
  if (!setting.given() || setting.origin == Origin::hold) return;
  const bool has_comment =
      setting.value.find(" #") != std::string::npos || setting.value.find(" ;") != std::string::npos;
  if (const std::string stray = has_comment ? "contains a comment" : stray_character(setting.value);
      !stray.empty())
    settings.warnings.push_back("warning: " + setting.source() + ": the " + name + " " + stray +
                                ", which counts as part of it, so the locks differ from those without it; "
                                "correct it on all hosts at once");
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

// PostgreSQL then takes the name of the account for both.
void warn_of_default_database(Settings& settings) {
  const auto* const url = std::get_if<PostgresUrl>(&settings.url);
  if (url == nullptr || !url->database.empty() || !url->user.empty()) return;
  if (const std::string& server = url->hosts.front().name; !server.empty() && !server.starts_with('/'))
    settings.warnings.emplace_back(
        "warning: the URL names neither a user nor a database, so each account has locks of its own; name "
        "the database in the URL");
}

}  // namespace

void warn_of_settings(const RawValues& flags, const RawValues& values, Settings& settings) {
  warn_of_stray_text(settings.url_text, "URL", settings);
  warn_of_stray_text(settings.prefix, "prefix", settings);
  warn_of_default_database(settings);
  if (const auto config = flags.find("config"); config != flags.end() && was_empty_pipe(config->second.value))
    settings.warnings.emplace_back("warning: --config names an empty pipe; has its writer failed?");
  // A file that was skipped is not used all the same: it could move the locks of an existing service.
  for (const std::string& why : {why_user_file_is_skipped(values), why_usual_files_are_missed(values)})
    if (!why.empty()) settings.warnings.push_back("warning: " + why);
  warn_of_missing_url(settings);
}

}  // namespace klock
