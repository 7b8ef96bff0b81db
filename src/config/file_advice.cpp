// SPDX-License-Identifier: MIT
#include "config/file_advice.hpp"

#include "config/setting_table.hpp"
#include "config/values/duration.hpp"
#include "config/values/nearest.hpp"
#include "config/values/value_forms.hpp"

#include <algorithm>

namespace klock {
namespace {

// Each row has a list of keys that users try but klock.toml does not have, and the advice for those keys.
constexpr std::pair<std::string_view, std::string_view> k_key_habits[] = {
    {"password, pass, auth, requirepass, rediscli-auth",
     "put the password into a file, and name that with 'password-file'"},
    {"host, port, db, database, user, username, server, address, store, redis, redis-url",
     "write url = \"redis://[USER@]HOST[:PORT][/DB]\""},
    {"tls, ssl", "write url = \"rediss://HOST\""},
    {"sentinel-password, sentinel-password-file", "use the variable KLOCK_SENTINEL_PASSWORD_FILE"},
    {"timeout", "did you mean 'wait', 'max-hold' or 'store-timeout'?"},
    {"lease, expire", "did you mean 'ttl'?"},
    {"exclusive, shared, slots, also, once, unless, key, json", "it can only be given on the command line"}};

std::string_view without_blanks(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(" \t"), text.size()));
  return text.substr(0, text.find_last_not_of(" \t\r") + 1);
}

std::string example_value(const Option& key, std::string_view typed) {
  if (key.name == "url")
    return parse_store_url(std::string(typed)) ? redact_url(std::string(typed)) : "redis://HOST";
  const bool is_harmless =
      has_item(key.value.choices, typed) || (key.value.noun == a_duration().noun && parse_duration(typed));
  return is_harmless ? std::string(typed) : "...";
}

}  // namespace

std::string key_advice(std::string_view key) {
  std::string name = usual_spelling(key);
  for (const std::string_view start : {"export ", "klock-", "--"})
    if (name.starts_with(start)) name.erase(0, start.size());
  for (const auto& [keys, advice] : k_key_habits)
    if (has_item(keys, name)) return std::string(advice);
  std::vector<std::string_view> names;
  for (const Option* setting : setting_options())
    if (setting->in_file) names.push_back(setting->name);
  std::sort(names.begin(), names.end());  // of two equally close names, the alphabetically first wins
  const std::string_view close = nearest_word(name, names);
  return close.empty() ? std::string() : "did you mean '" + std::string(close) + "'?";
}

std::string line_advice(std::string_view line) {
  constexpr const char* k_form = "write each setting as key = \"value\", with the quotes";
  if (without_blanks(line).find_first_of("#[") == 0) return {};
  const std::size_t equals = line.find('=');
  if (equals == std::string_view::npos) return k_form;
  const std::string name = excerpt(without_blanks(line.substr(0, equals)));
  const std::string_view value = without_blanks(line.substr(equals + 1));
  const Option* const key = find_setting(name);
  if (!key) {
    const std::string advice = key_advice(name);
    return advice.empty() ? k_form : k_form + ("; unknown key '" + name + "': " + advice);
  }
  if (key->is_switch()) return "'" + name + "' must be true or false";
  if (value.find_first_of("\"'") == 0) return {};
  return "the value needs quotes: " + name + " = \"" + example_value(*key, value) + "\"";
}

}  // namespace klock
