// SPDX-License-Identifier: MIT
#include "config/config_file.hpp"

#include "config/file_advice.hpp"
#include "config/setting_table.hpp"
#include "config/toml_depth.hpp"
#include "config/values/stray_character.hpp"

// Some assertions in toml++ fail on invalid input such as "[^", so they are switched off. toml++ still
// rejects that input with an ordinary error.
#define TOML_ASSERT(expr) static_assert(true)
#define TOML_EXCEPTIONS 0
#define TOML_HEADER_ONLY 1
#define TOML_ENABLE_FORMATTERS 0
#include <toml++/toml.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdlib>
#include <optional>

namespace klock {
namespace {

// Returns the value as a user would write it on the command line; a switch is "1" or "0". Returns nullopt if
// the node has the wrong type.
std::optional<std::string> value_text(const toml::node& node, TomlType type) {
  if (type == TomlType::on_off) {
    const auto* const flag = node.as_boolean();
    return flag ? std::optional<std::string>(flag->get() ? "1" : "0") : std::nullopt;
  }
  if (const auto* const text = node.as_string()) return text->get();
  if (type == TomlType::text) return std::nullopt;
  if (const auto* const number = node.as_integer()) return std::to_string(number->get());
  if (const auto* const number = node.as_floating_point()) {
    std::array<char, 400> digits;  // fits every double in fixed notation
    const auto [end, error] =
        std::to_chars(digits.data(), digits.data() + digits.size(), number->get(), std::chars_format::fixed);
    if (error == std::errc{}) return std::string(digits.data(), end);
  }
  return std::nullopt;
}

std::string expected_type(TomlType type) {
  switch (type) {
    case TomlType::text:
      return "must be a string in quotes";
    case TomlType::number:
      return "must be a number, or a string in quotes";
    case TomlType::on_off:
      return "must be true or false";
  }
  return {};
}

Unexpected<Error> unknown_key(const std::string& where, std::string_view name, const toml::node& node) {
  const std::string advice = node.is_table() ? "the file has no [sections]" : key_advice(excerpt(name));
  return failure(ErrorKind::config, where + ": unknown key '" + excerpt(name) + "'",
                 advice.empty() ? "the keys are the long option names of 'klock run'" : advice);
}

// The parser's message ends by quoting the text that it has read, which may be part of a password.
std::string cause_of(const toml::parse_error& error) {
  const std::string_view why = error.description();
  return std::string(why.substr(0, std::min(why.find(", saw"), why.find(" '\\", why.find("escape")))));
}

std::string advice_on_line(std::string_view text, std::size_t number) {
  for (; number > 1; --number) text.remove_prefix(text.find('\n') + 1);
  const std::string_view line = without_byte_order_mark(text.substr(0, text.find('\n')));
  // A line that parses by itself has another fault than its syntax, such as a repeated key.
  return line_of_too_many_dots(line) != 0 || !toml::parse(line) ? line_advice(line) : "";
}

// Stores `value` under the name of the setting that `key` sets. Fails if the same file has set that setting
// already under another name ("quiet" and "verbose").
Status put(RawValues& values, const Option& key, std::string_view value, Origin origin,
           const std::string& where) {
  const std::string_view name = key.stands_for.setting.empty() ? key.name : key.stands_for.setting;
  Setting<std::string>& slot = values[std::string(name)];
  if (slot.origin == origin) return failure(ErrorKind::config, where + ": contradicts " + slot.where);
  slot = {std::string(value), origin, where, std::string(key.name)};
  return {};
}

// Stores a switch that is short for a value of another setting (nonblock means wait = 0). `false` undoes a
// `true` from a file of lower priority.
Status put_switch(RawValues& values, const Option& key, bool is_on, Origin origin, const std::string& where) {
  const auto& [setting, on] = key.stands_for;
  if (is_on) return put(values, key, on, origin, where);
  const auto other = values.find(setting);
  if (other != values.end() && other->second.origin < origin && other->second.value == on)
    values.erase(other);
  return {};
}

// If the file just read has a password-file, makes that path absolute and records which URL the password is
// meant for. The URL must be recorded now, before a source of higher priority replaces it.
void bind_password_file(const std::string& config_path, Origin origin, RawValues& values) {
  const auto file = values.find("password-file");
  if (file == values.end() || file->second.origin != origin) return;
  values[k_password_url].value = values.contains("url") ? values["url"].value : "";
  std::string& path = file->second.value;
  if (!path.empty() && !path.starts_with('/'))
    path = absolute_path(config_path.substr(0, config_path.rfind('/') + 1) + path);
}

// Expands a leading "~/" to $HOME in the values of the keys below, if the file of `origin` has set them. No
// shell has expanded these values.
void expand_home(Origin origin, RawValues& values) {
  const char* const home = std::getenv("HOME");
  for (const char* key : {"password-file", "audit-file", "outcome-file", "tls-ca", "tls-cert", "tls-key"})
    if (const auto given = values.find(key); home && given != values.end() &&
                                             given->second.origin == origin &&
                                             given->second.value.starts_with("~/"))
      given->second.value.replace(0, 1, home);
}

}  // namespace

Status add_config_file(std::string_view text, const std::string& path, Origin origin, RawValues& values) {
  if (const std::size_t line = line_of_too_many_dots(text); line != 0)
    return failure(ErrorKind::config,
                   path + ":" + std::to_string(line) + ": more than " + std::to_string(k_most_dots) +
                       " dots outside strings",
                   "is this the right file? No key has a dot");
  const toml::parse_result parsed = toml::parse(text);
  if (!parsed) {
    const std::size_t line = parsed.error().source().begin.line;
    return failure(ErrorKind::config,
                   path + ":" + std::to_string(line) + ": not valid TOML: " + cause_of(parsed.error()),
                   advice_on_line(text, line));
  }
  for (const auto& [toml_key, node] : parsed.table()) {
    const std::string where = path + ":" + std::to_string(node.source().begin.line);
    const Option* const key = find_setting(toml_key.str());
    if (!key || !key->in_file) return unknown_key(where, toml_key.str(), node);
    const std::optional<std::string> value = value_text(node, key->value.toml);
    if (!value)
      return failure(ErrorKind::config,
                     where + ": '" + std::string(key->name) + "' " + expected_type(key->value.toml));
    if (key->stands_for.setting.empty())
      KLOCK_CHECK(put(values, *key, *value, origin, where));
    else
      KLOCK_CHECK(put_switch(values, *key, *value == "1", origin, where));
  }
  expand_home(origin, values);
  bind_password_file(path, origin, values);
  return {};
}

std::string config_file_of(const Setting<std::string>& setting) {
  return absolute_path(setting.where.substr(0, setting.where.rfind(':')));
}

}  // namespace klock
