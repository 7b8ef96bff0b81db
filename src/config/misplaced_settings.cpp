// SPDX-License-Identifier: MIT
#include "config/misplaced_settings.hpp"

#include "config/setting_table.hpp"
#include "config/values/nearest.hpp"

#include <unistd.h>

#include <cstdlib>

namespace klock {
namespace {

constexpr std::string_view k_variable_start = "KLOCK_";
constexpr std::string_view k_other_words_for_url = "uri, dsn, store, redis-url, database-url";
constexpr const char* k_other_system_files[] = {"/etc/klock.toml", "/etc/klock/config.toml",
                                                "/etc/klock/klock.conf"};
constexpr const char* k_other_user_files[] = {"/.klock.toml", "/.config/klock.toml"};

// The setting that a variable of this name is meant to give, or nullptr. A file of variables may have added a
// byte order mark in front of the name, or spaces behind it.
const Option* setting_meant_by(std::string_view variable) {
  if (constexpr std::string_view k_mark = "\xef\xbb\xbf"; variable.starts_with(k_mark))
    variable.remove_prefix(k_mark.size());
  if (!variable.starts_with(k_variable_start)) return nullptr;
  variable = variable.substr(0, variable.find_last_not_of(" \t") + 1);
  const std::string name = usual_spelling(variable.substr(k_variable_start.size()));
  return find_setting(has_item(k_other_words_for_url, name) ? "url" : name);
}

void add_variables(const RawValues& values, std::string_view subcommand, std::vector<std::string>& warnings) {
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text = *entry;
    const std::string variable(text.substr(0, text.find('=')));
    const Option* const setting = text.size() > variable.size() + 1 ? setting_meant_by(variable) : nullptr;
    if (setting == nullptr || setting->is_switch() || values.contains(std::string(setting->name)) ||
        !counts_for(*setting, subcommand))
      continue;
    if (setting->variable != nullptr && variable == setting->variable) continue;
    warnings.push_back("warning: klock does not read the variable '" + variable + "'; use " +
                       (setting->variable != nullptr ? setting->variable : setting->written()));
  }
}

void add_files(std::vector<std::string>& warnings) {
  const auto check = [&](const std::string& path, const char* right_path) {
    if (access(path.c_str(), F_OK) == 0)
      warnings.push_back("warning: klock does not read " + path + "; move it to " + right_path);
  };
  for (const char* path : k_other_system_files) check(path, "/etc/klock/klock.toml");
  if (const char* const home = std::getenv("HOME"))
    for (const char* path : k_other_user_files) check(home + std::string(path), "~/.config/klock/klock.toml");
}

}  // namespace

std::vector<std::string> misplaced_settings(const RawValues& values, std::string_view subcommand) {
  std::vector<std::string> warnings;
  if (has_item("run, acquire, flock, doctor", subcommand)) add_variables(values, subcommand, warnings);
  if (!values.contains("url") && !values.contains("config")) add_files(warnings);
  return warnings;
}

}  // namespace klock
