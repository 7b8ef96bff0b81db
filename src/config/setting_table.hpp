// SPDX-License-Identifier: MIT
// Functions built from the rows of config/settings.def.
#pragma once

#include "config/settings.hpp"
#include "config/values/option.hpp"

#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// Returns `path` unchanged if the working directory is unknown.
std::string absolute_path(std::string_view path);

// In the order of the table.
std::span<const Option* const> setting_options();

// nullptr: no setting has that name.
const Option* find_setting(std::string_view name);

// Whether the subcommand makes use of this setting.
bool counts_for(const Option& row, std::string_view subcommand);

// The settings' environment variables, in display order.
std::vector<std::string_view> setting_variables();

// Gives each member that has a row its value from `values`, or its default, and checks the rules. Errors:
// those of wrong_value().
Status read_settings(const RawValues& values, Settings& settings);

// "ttl 15s (default)" for each setting that -v shows, in display order.
std::vector<std::string> setting_lines(const Settings& settings, std::string_view subcommand);

// "--ttl: WHY", "KLOCK_TTL: WHY", "/etc/klock/klock.toml:3: ttl: WHY": usage for a flag, else config.
template <class T>
tl::unexpected<Error> wrong_value(const Setting<T>& given, std::string_view name, const std::string& why,
                                  std::string hint = {}) {
  return failure(given.origin == Origin::flag ? ErrorKind::usage : ErrorKind::config,
                 given.source() + ": " + (given.from_file() ? std::string(name) + ": " : "") + why,
                 std::move(hint));
}

}  // namespace klock
