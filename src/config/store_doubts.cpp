// SPDX-License-Identifier: MIT
#include "config/store_doubts.hpp"

#include "config/read_file.hpp"
#include "config/sources.hpp"
#include "config/values/stray_character.hpp"
#include "util/environment.hpp"

namespace klock {
namespace {

// A shell removes quotes, spaces and comments, but cron and `docker --env-file` pass them on.
std::optional<StoreDoubt> doubt_of_stray_text(const Setting<std::string>& setting, const std::string& name,
                                              const std::string& option) {
  if (!setting.given() || setting.origin == Origin::hold) return std::nullopt;
  const bool has_comment =
      setting.value.find(" #") != std::string::npos || setting.value.find(" ;") != std::string::npos;
  const std::string stray = has_comment ? "contains a comment" : stray_character(setting.value);
  if (stray.empty()) return std::nullopt;
  const bool is_refused = setting.origin == Origin::environment;
  return StoreDoubt{setting.source() + ": the " + name + " " + stray +
                        ", which counts as part of it, so the locks differ from those without it",
                    "correct it on all hosts at once" + (is_refused ? ", or keep it with " + option : ""),
                    is_refused ? Refusal::unless_stated : Refusal::never};
}

std::optional<StoreDoubt> doubt_of_missing_url(const Settings& settings) {
  if (settings.url_text.given()) return std::nullopt;
  const auto doubt = [](const std::string& what) {
    return StoreDoubt{what + ", so the store would be this host", k_set_a_url};
  };
  if (std::getenv("KLOCK_URL") != nullptr) return doubt("KLOCK_URL is empty");
  if (settings.password_file.given() || variable_if_set("KLOCK_PASSWORD_FILE") ||
      variable_if_set("KLOCK_SENTINEL_PASSWORD_FILE"))
    return doubt("a password file is set, but no URL");
  for (const auto* option :
       {&settings.tls_ca, &settings.tls_cert, &settings.tls_server_name, &settings.sentinel_user})
    if (option->given()) return doubt("an option for TLS or Sentinel is set, but no URL");
  return std::nullopt;
}

std::optional<StoreDoubt> doubt_of_empty_pipe(const RawValues& values) {
  const auto config = values.find("config");
  if (config == values.end() || !was_empty_pipe(config->second.value)) return std::nullopt;
  return StoreDoubt{"--config names an empty pipe", "has its writer failed?",
                    values.contains("url") ? Refusal::never : Refusal::unless_stated};
}

// PostgreSQL then takes the name of the account for both.
std::optional<StoreDoubt> doubt_of_default_database(const Settings& settings) {
  const auto* const url = std::get_if<PostgresUrl>(&settings.url);
  if (url == nullptr || !url->database.empty() || !url->user.empty()) return std::nullopt;
  if (const std::string& server = url->hosts.front().name; server.empty() || server.starts_with('/'))
    return std::nullopt;
  return StoreDoubt{
      "the URL names neither a user nor a database, so each account would have locks of its own",
      "name the database in the URL", Refusal::always};
}

}  // namespace

void find_store_doubts(const RawValues& values, Settings& settings) {
  for (const auto& doubt :
       {doubt_of_stray_text(settings.url_text, "URL", "--url"),
        doubt_of_stray_text(settings.prefix, "prefix", "--prefix"), doubt_of_default_database(settings),
        doubt_of_empty_pipe(values), doubt_of_skipped_files(values), doubt_of_missing_url(settings)})
    if (doubt) settings.doubts.push_back(*doubt);
}

}  // namespace klock
