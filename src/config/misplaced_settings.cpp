// SPDX-License-Identifier: MIT
#include "config/misplaced_settings.hpp"

#include "config/setting_table.hpp"
#include "config/sources.hpp"
#include "config/values/nearest.hpp"
#include "config/values/stray_character.hpp"
#include "util/environment.hpp"
#include "util/files/directory.hpp"
#include "util/files/same_inode.hpp"
#include "util/small_file.hpp"
#include "util/text/split.hpp"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <span>

namespace klock {
namespace {

constexpr std::string_view k_other_words_for_url =
    "uri, dsn, store, server, host, redis, url-file, store-url, redis-url, redis-host, database-url, "
    "postgres-url, backend, addr, address, endpoint, dir, lock-dir";
constexpr std::string_view k_other_words_for_prefix = "namespace, key-prefix";
constexpr std::string_view k_other_words_for_config = "conf, config-file, config-path, config-dir";
constexpr const char* k_other_system_files[] = {
    "/etc/klock.toml", "/etc/klock.conf", "/etc/xdg/klock/klock.toml", "/usr/local/etc/klock/klock.toml"};
constexpr const char* k_other_user_files[] = {"/.klock.toml", "/.klockrc", "/.klock/klock.toml",
                                              "/.config/klock.toml"};
constexpr std::size_t k_most_bytes_to_search = 65536;
constexpr std::string_view k_extensions = "toml, toml.txt, tml, conf, cfg, ini, json, yaml, yml";

// The setting that a variable of this name is meant to give, or nullptr. A file of variables may have added a
// byte order mark or a shell's `export` in front of the name, or spaces behind it.
const Option* setting_meant_by(std::string_view variable) {
  variable = without_byte_order_mark(variable);
  variable.remove_prefix(std::min(variable.find_first_not_of(" \t"), variable.size()));
  if (variable.starts_with("export ")) variable.remove_prefix(variable.find(' ') + 1);
  if (!variable.starts_with("KLOCK_") && !variable.starts_with("klock_")) return nullptr;
  variable = variable.substr(0, variable.find_last_not_of(" \t") + 1);
  const std::string name = usual_spelling(variable.substr(variable.find('_') + 1));
  if (has_item(k_other_words_for_config, name)) return find_setting("config");
  if (name == "timeout") return find_setting("wait");
  if (has_item(k_other_words_for_url, name)) return find_setting("url");
  if (has_item(k_other_words_for_prefix, name)) return find_setting("prefix");
  const Option* const named = find_setting(name);
  // A typing error in these two would give other locks.
  return named != nullptr ? named : find_setting(nearest_word(name, {"url", "prefix"}));
}

// Other files of the directory may well be meant for --config.
bool is_near_miss(const std::string& file) {
  const std::string name = usual_spelling(file.substr(0, file.find_last_not_of(" \r") + 1));
  if (has_item("config, conf.d, klock.d, klock.toml.d, klock.conf.d", name)) return true;
  const std::size_t dot = name.find('.');
  return file != "klock.toml" && dot != name.npos && has_item("klock, config", name.substr(0, dot)) &&
         has_item(k_extensions, name.substr(dot + 1));
}

void add_variables(const RawValues& values, std::string_view subcommand, std::vector<std::string>& warnings) {
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text = *entry;
    const std::string variable(text.substr(0, text.find('=')));
    const Option* const setting = text.size() > variable.size() + 1 ? setting_meant_by(variable) : nullptr;
    if (setting == nullptr || values.contains(std::string(setting->name)) ||
        values.contains(std::string(setting->stands_for.setting)) || !counts_for(*setting, subcommand))
      continue;
    // A setting without a flag has its own code for the environment.
    if (setting->variable != nullptr ? variable == setting->variable
                                     : setting->uses.begin() == setting->uses.end())
      continue;
    warnings.push_back("warning: klock does not read the variable '" + variable + "'; use " +
                       (setting->variable != nullptr ? setting->variable : setting->written()));
  }
}

// A line such as `TZ=UTC KLOCK_URL=...` sets only one variable in a crontab or a file of variables. A command
// line or a list of options may mention KLOCK_URL too.
bool has_swallowed_url(std::string_view value) {
  const std::vector<std::string> words = split_at(value, ' ');
  const auto is_assignment = [](const std::string& word) { return word.find('=') != word.npos; };
  return value.find(" KLOCK_URL=") != value.npos && !words.front().starts_with('-') &&
         !words.front().ends_with("env") && std::all_of(words.begin() + 1, words.end(), is_assignment);
}

// A server's URL may be within the value of another variable.
void add_url_in_values(std::vector<std::string>& warnings) {
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text = *entry;
    const std::string variable(text.substr(0, text.find('=')));
    const std::string_view value = text.substr(std::min(variable.size() + 1, text.size()));
    if (value.find("://") == value.npos) continue;
    if (has_item("KLOCK_OPTS, KLOCK_OPTIONS, KLOCK_ARGS, KLOCK_FLAGS", variable) || has_swallowed_url(value))
      warnings.push_back("warning: klock does not read the URL within the variable '" + variable +
                         "', so the store is this host; set KLOCK_URL on its own");
  }
}

// A script may have built the URL from such a variable, so a value that stands in the URL is no slip.
void add_parts_of_url(const RawValues& values, std::vector<std::string>& warnings) {
  const auto given = values.find("url");
  if (given != values.end() && given->second.origin > Origin::environment) return;
  const std::string url = given != values.end() ? given->second.value : "";
  const auto check = [&](const char* variable, bool is_in_url) {
    const std::string value = variable_text(variable);
    if (!value.empty() && !is_in_url && !has_item("0, false, no, off, 6379, 5432", value))
      warnings.push_back(std::string("warning: klock does not read the variable '") + variable +
                         "'; make it part of the URL");
  };
  const auto has = [&](const std::string& part) { return url.find(part) != url.npos; };
  // Kubernetes sets KLOCK_PORT to tcp://ADDRESS for a service named klock.
  if (const std::string port = variable_text("KLOCK_PORT"); !port.starts_with("tcp:"))
    check("KLOCK_PORT", has(port));
  for (const char* name : {"KLOCK_DB", "KLOCK_DATABASE"})
    check(name, url.substr(0, url.find('?')).ends_with('/' + variable_text(name)) ||
                    has('=' + variable_text(name)));
  for (const char* name : {"KLOCK_TLS", "KLOCK_SSL"})
    check(name, has("rediss") || has("valkeys") || has("redlocks") || has("ssl") || has("tls"));
}

void add_keys_in_comments(const RawValues& values, std::vector<std::string>& warnings) {
  for (const auto& [key, effect] :
       {std::pair("url", "the store is this host"), std::pair("prefix", "the default applies")})
    if (const auto path = values.find(k_in_comment + std::string(key));
        path != values.end() && !values.contains(key))
      warnings.push_back(std::string("warning: the ") + key + " in " + path->second.value +
                         " is part of a comment, so " + effect + "; put it on a line of its own");
}

// A link, or XDG_CONFIG_HOME, may lead to a file in an unusual place.
bool is_read(const std::string& path) {
  return std::ranges::any_of(config_paths({}),
                             [&](const std::string& read) { return is_same_inode(read, path); });
}

// Such a file may be meant for --config or for a service. But then a job without any URL probably lacks it.
void add_unread_server(std::vector<std::string>& warnings) {
  std::vector<std::string> paths = {"/etc/default/klock", "/etc/sysconfig/klock", "/etc/environment",
                                    "/etc/profile.d/klock.sh"};
  // Only a shell expands the tilde.
  if (const std::string xdg = variable_text("XDG_CONFIG_HOME"); xdg.starts_with("~/"))
    paths.push_back(variable_text("HOME") + xdg.substr(1) + "/klock/klock.toml");
  const Directory entries = open_directory("/etc/klock");
  while (const dirent* entry = entries ? readdir(entries.get()) : nullptr)
    if (const std::string name = entry->d_name; name == "klock")
      paths.emplace_back("/etc/klock/klock/klock.toml");
    else if (name != "klock.toml" && (name.ends_with(".toml") || name.ends_with(".env")))
      paths.push_back("/etc/klock/" + name);
  if (const auto path = std::ranges::find_if(paths, names_a_server); path != paths.end())
    warnings.push_back(
        "warning: klock does not read the URL in " + *path +
        ", so the store is this host; put that URL, or url = \"local:\", into /etc/klock/klock.toml");
}

// `others` are the paths outside of `directory`, each without `base` in front.
void add_files(const std::string& directory, const std::string& base, std::span<const char* const> others,
               const RawValues& values, std::vector<std::string>& warnings) {
  const auto warn = [&](const std::string& path) {
    warnings.push_back("warning: klock does not read " + path + "; move it to " + directory + "/klock.toml");
  };
  for (const char* path : others)
    if (access((base + path).c_str(), F_OK) == 0 && !is_read(base + path)) warn(base + path);
  const Directory entries = open_directory(directory);
  // A file that was copied to a missing directory takes that directory's name.
  if (!entries && errno == ENOTDIR && access(directory.c_str(), F_OK) == 0) warn(directory);
  while (const dirent* entry = entries ? readdir(entries.get()) : nullptr) {
    const std::string path = directory + "/" + entry->d_name;
    if (is_near_miss(entry->d_name) || (!values.contains("url") && path.ends_with("/klock.toml.rpmsave")))
      warn(path);
  }
}

}  // namespace

bool names_a_server(const std::string& path) {
  struct stat file {};
  if (stat(path.c_str(), &file) != 0 || !S_ISREG(file.st_mode)) return false;
  return std::ranges::any_of(split_at(read_small_file(path, k_most_bytes_to_search), '\n'),
                             [](const std::string& line) {
                               return (line.starts_with("url") || line.starts_with("KLOCK_URL=") ||
                                       line.starts_with("export KLOCK_URL=")) &&
                                      line.find("://") != line.npos && line.find("http") > line.find("://");
                             });
}

std::vector<std::string> misplaced_settings(const RawValues& values, std::string_view subcommand) {
  std::vector<std::string> warnings;
  const bool takes_locks = has_item("run, acquire, flock, doctor", subcommand);
  // The other subcommands name their store in their answer, or go by a token.
  if (takes_locks || subcommand == "wait") add_variables(values, subcommand, warnings);
  if (takes_locks) add_parts_of_url(values, warnings);
  if (takes_locks && !values.contains("url")) add_url_in_values(warnings);
  add_keys_in_comments(values, warnings);
  // Beside a URL, an unread file may still have the prefix.
  if (values.contains("config") || (values.contains("url") && (!takes_locks || values.contains("prefix"))))
    return warnings;
  add_files("/etc/klock", "", k_other_system_files, values, warnings);
  if (const char* const home = std::getenv("HOME"))
    add_files(home + std::string("/.config/klock"), home, k_other_user_files, values, warnings);
  if (takes_locks && warnings.empty() && !values.contains("url")) add_unread_server(warnings);
  return warnings;
}

}  // namespace klock
