// SPDX-License-Identifier: MIT
#include "config/store_place.hpp"

#include "config/config_file.hpp"
#include "config/read_file.hpp"
#include "config/setting_table.hpp"
#include "config/sources.hpp"
#include "util/environment.hpp"
#include "util/text/digest.hpp"

#include <unistd.h>

namespace klock {
namespace {

constexpr std::size_t k_digest_length = 16;

// The settings besides the URL and the passwords that are needed to connect to a store.
constexpr std::pair<const char*, Setting<std::string> Settings::*> k_ways_in[] = {
    {"sentinel-user", &Settings::sentinel_user},
    {"tls-ca", &Settings::tls_ca},
    {"tls-cert", &Settings::tls_cert},
    {"tls-key", &Settings::tls_key},
    {"tls-server-name", &Settings::tls_server_name}};

std::string store_variables() {
  const std::string url = redact_url(variable_text("KLOCK_URL"));
  const std::string file = variable_text("KLOCK_CONFIG");
  return sha1_hex(url + "\n" + variable_text("KLOCK_PREFIX") + "\n" +
                  (file.empty() ? "" : absolute_path(file)))
      .substr(0, k_digest_length);
}

// A digest of the variables that select the store and name the password files. No password goes into it.
std::string login_variables() {
  return sha1_hex(store_variables() + variable_text("KLOCK_PASSWORD_FILE") + "\n" +
                  variable_text("KLOCK_SENTINEL_PASSWORD_FILE"))
      .substr(0, k_digest_length);
}

std::string part_of(const StorePlace& place, std::string_view name) {
  const auto found = place.find(name);
  return found != place.end() ? found->second : "";
}

Setting<std::string> remembered(std::string value) {
  return {std::move(value), Origin::hold, "remembered with the hold"};
}

// Returns the URL that the hold was taken with, which has no password. If that URL came from a configuration
// file that still names the same servers and user, returns the file's URL, which includes the password.
Setting<std::string> remembered_url(const StorePlace& place) {
  const std::string url = part_of(place, "url");
  const std::string path = part_of(place, "url-file");
  const auto text = read_config_text(path);
  RawValues file;
  if (text && add_config_file(*text, path, Origin::user_file, file) &&
      without_login(file["url"].value, Keep::user) == url)
    return file["url"];
  return remembered(url);
}

// Adds to `flags` the URL and the connection settings needed to reach the hold's store. `same_store` says
// that the current settings, `now`, already name the hold's servers.
void add_connection_settings(const StorePlace& place, const Settings& now, bool same_store,
                             RawValues& flags) {
  const bool same_login = part_of(place, "login") == login_variables();
  // For the same servers, keep the current URL if it has a login of its own: a password, or a user name
  // unless the hold was taken with the current password variables.
  const bool logs_in =
      shows_password(now.url_text.value) ||
      (!same_login && now.url_text.value != without_login(now.url_text.value, Keep::nothing));
  const bool hold_url_has_more = now.url_text.value != part_of(place, "url") || place.contains("url-file");
  if (!same_store || (hold_url_has_more && !logs_in)) flags.emplace("url", remembered_url(place));
  const bool password_is_for_no_other_server =
      place.contains("login") && now.url_text.value.starts_with("local:");
  if (!same_store && !same_login && !password_is_for_no_other_server)
    flags.emplace(k_no_password, remembered("1"));
  // If the servers are the same, and this user cannot read the hold's CA or key file, keep all current TLS
  // settings and the sentinel-user: another user may have different files for the same servers.
  for (const char* file : {"tls-ca", "tls-key"})
    if (same_store && place.contains(file) && ::access(part_of(place, file).c_str(), R_OK) != 0) return;
  for (const auto& [name, member] : k_ways_in)
    if ((now.*member).value != part_of(place, name)) flags.emplace(name, remembered(part_of(place, name)));
}

// Adds to `flags` the password-file that the hold was taken with, unless the current settings have a
// password-file for the hold's store. Also makes sure that the password in the currently configured
// password-file is not sent to a different store.
void add_password_file(const StorePlace& place, const Settings& now, bool same_store, RawValues& flags) {
  const std::string path = part_of(place, "password-config");
  if (now.password_file.given() && (same_store || config_file_of(now.password_file) == path)) return;
  // Read only a trusted file: `place` may come from another user, through sudo, and that user must not be
  // able to make klock send our files to a server as a password.
  const auto text = read_trusted_text(path);
  RawValues file;
  if (text && add_config_file(*text, path, Origin::user_file, file) && file.contains("password-file") &&
      (same_store || file.contains("url"))) {
    flags.emplace("password-file", file["password-file"]);
    flags.emplace(k_password_url, file[k_password_url]);
  } else if (!same_store) {
    flags.emplace("password-file", remembered(""));
  }
}

}  // namespace

StorePlace place_of(const Settings& settings) {
  StorePlace place{{"url", settings.plain_url},
                   {"url-file", settings.url_file},
                   {"password-config", settings.password_config},
                   {"prefix", settings.prefix.value},
                   {"env", store_variables()}};
  for (const auto& [name, member] : k_ways_in) place[name] = (settings.*member).value;
  if (settings.password_by_variable)
    place["login"] = login_variables();
  else if (shows_password(settings.url_text.value))
    place["login"] = "url";
  std::erase_if(place, [](const auto& part) { return part.second.empty(); });
  return place;
}

bool has_same_locks(const StorePlace& place, const Settings& settings) {
  return part_of(place, "prefix") == settings.prefix.value &&
         without_login(part_of(place, "url"), Keep::nothing) ==
             without_login(settings.plain_url, Keep::nothing);
}

bool has_other_variables(const StorePlace& place) {
  return part_of(place, "env") != store_variables();
}

std::optional<RawValues> flags_for(const StorePlace& place, const RawValues& flags, Origin choice) {
  Settings now;
  auto values = collect_values(flags);
  if (!values || !read_settings(*values, now)) return std::nullopt;
  const bool file_is_chosen = (*values)["config"].origin >= choice;
  const auto is_chosen = [&](const auto& setting) {
    return setting.origin >= choice || (file_is_chosen && setting.from_file());
  };
  RawValues there = flags;
  if (now.prefix.value != part_of(place, "prefix")) {
    if (is_chosen(now.prefix)) return std::nullopt;
    there.emplace("prefix", remembered(part_of(place, "prefix")));
  }
  if (!place.contains("url")) return there;
  const bool same_store =
      without_login(now.url_text.value, Keep::nothing) == without_login(part_of(place, "url"), Keep::nothing);
  if (!same_store && is_chosen(now.url_text)) return std::nullopt;
  add_connection_settings(place, now, same_store, there);
  add_password_file(place, now, same_store, there);
  return there;
}

}  // namespace klock
