// SPDX-License-Identifier: MIT
#include "config/setting_table.hpp"

#include "config/values/duration.hpp"
#include "config/values/value_forms.hpp"
#include "util/text/join.hpp"
#include "util/text/number.hpp"

#include <limits.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <map>
#include <type_traits>

namespace klock {
namespace {

// The names of an enum's values, as one comma-separated text: "stop, warn".
template <class Enum>
constexpr std::string_view k_choices;
#define KLOCK_CHOICES(Enum, ...) \
  template <>                    \
  constexpr std::string_view k_choices<Enum> = #__VA_ARGS__;
#define KLOCK_OPTION(word, ...) constexpr Option k_##word##_row{__VA_ARGS__};
#define KLOCK_SETTING(Type, member, ...) KLOCK_OPTION(member, __VA_ARGS__)
#include "config/settings.def"

constexpr const Option* k_rows[] = {
#define KLOCK_OPTION(word, ...) &k_##word##_row,
#define KLOCK_SETTING(Type, member, ...) &k_##member##_row,
#include "config/settings.def"
};

// Returns nullopt if `text` is not a valid T.
template <class T>
std::optional<T> from_text(const Option& row, std::string_view text) {
  if constexpr (std::is_same_v<T, std::string>) {
    return row.value.absolute ? absolute_path(text) : std::string(text);
  } else if constexpr (std::is_same_v<T, Duration>) {
    return parse_duration(text, row.value.longest);
  } else if constexpr (std::is_same_v<T, bool>) {
    return has_item("1, true, 0, false", text) ? std::optional(has_item("1, true", text)) : std::nullopt;
  } else if constexpr (std::is_integral_v<T>) {
    return to_number<T>(text);
  } else if constexpr (std::is_enum_v<T>) {
    const std::vector<std::string_view> words = items_of(k_choices<T>);
    const auto word = std::find(words.begin(), words.end(), text);
    return word == words.end() ? std::nullopt : std::optional(static_cast<T>(word - words.begin()));
  } else {  // T is an optional itself
    const T value = from_text<typename T::value_type>(row, text);
    return value ? std::optional<T>(value) : std::nullopt;
  }
}

template <class T>
std::string to_text(const T& value) {
  if constexpr (std::is_same_v<T, std::string>)
    return value;
  else if constexpr (std::is_same_v<T, Duration>)
    return format_duration(value);
  else if constexpr (std::is_same_v<T, bool>)
    return value ? "on" : "off";
  else if constexpr (std::is_integral_v<T>)
    return std::to_string(value);
  else if constexpr (std::is_enum_v<T>)
    return std::string(items_of(k_choices<T>).at(static_cast<std::size_t>(value)));
  else
    return value ? to_text(*value) : std::string();
}

template <class T>
T default_of(const Option& row) {
  return row.preset.empty() ? T{} : *from_text<T>(row, row.preset);
}

template <class T>
Status read_setting(const Option& row, const RawValues& values, Setting<T>& setting) {
  const auto found = values.find(row.name);
  if (found == values.end()) {
    setting.value = default_of<T>(row);
    return {};
  }
  const Setting<std::string>& given = found->second;
  std::optional<T> value = from_text<T>(row, given.value);
  if (!value || (row.value.accepts && !row.value.accepts(given.value)))
    return wrong_value(given, row.name, row.value.refusal(given.value));
  setting = {*std::move(value), given.origin, given.where, given.typed};
  return {};
}

using ReadingStep = Status (*)(const RawValues&, Settings&);
constexpr ReadingStep k_reading_steps[] = {
#define KLOCK_SETTING(Type, member, ...)                            \
  [](const RawValues& values, Settings& settings) {                 \
    return read_setting(k_##member##_row, values, settings.member); \
  },
#define KLOCK_RULE(member, holds, ...)                                                            \
  [](const RawValues&, Settings& settings) {                                                      \
    return (holds) ? Status() : wrong_value(settings.member, k_##member##_row.name, __VA_ARGS__); \
  },
#include "config/settings.def"
};

// Texts in display order: the key is Option::listed.
template <class Text>
using Listed = std::multimap<int, Text>;

template <class Text>
std::vector<Text> in_order(const Listed<Text>& listed) {
  std::vector<Text> texts;
  for (const auto& [place, text] : listed) texts.push_back(text);
  return texts;
}

template <class T>
void add_line(const Option& row, const Setting<T>& setting, std::string_view subcommand,
              Listed<std::string>& lines) {
  if (row.is_shown && setting.given() && counts_for(row, subcommand))
    lines.emplace(row.listed, join({row.name, " ", to_text(setting.value), " (", setting.where, ")"}, ""));
}

}  // namespace

std::string absolute_path(std::string_view path) {
  std::array<char, PATH_MAX> here{};
  if (path.starts_with('/') || ::getcwd(here.data(), here.size()) == nullptr) return std::string(path);
  return std::string(here.data()).append("/").append(path);
}

std::span<const Option* const> setting_options() {
  return k_rows;
}

bool counts_for(const Option& row, std::string_view subcommand) {
  return has_item(row.also_for, subcommand) ||
         std::any_of(row.uses.begin(), row.uses.end(), [&](const OptionUse& use) {
           return use.subcommands == k_with_a_store || has_item(use.subcommands, subcommand);
         });
}

const Option* find_setting(std::string_view name) {
  for (const Option* row : k_rows)
    if (row->name == name) return row;
  return nullptr;
}

bool finds_locks(std::string_view name) {
  const Option* const setting = find_setting(name);
  return setting != nullptr && setting->trait == Trait::finds_locks;
}

std::vector<std::string_view> setting_variables() {
  Listed<std::string_view> variables;
  for (const Option* row : k_rows)
    if (row->variable) variables.emplace(row->listed, row->variable);
  return in_order(variables);
}

Status read_settings(const RawValues& values, Settings& settings) {
  for (const ReadingStep step : k_reading_steps) KLOCK_CHECK(step(values, settings));
  return {};
}

std::vector<std::string> setting_lines(const Settings& settings, std::string_view subcommand) {
  Listed<std::string> lines;
#define KLOCK_SETTING(Type, member, ...) add_line(k_##member##_row, settings.member, subcommand, lines);
#include "config/settings.def"
  return in_order(lines);
}

}  // namespace klock
