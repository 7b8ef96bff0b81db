// SPDX-License-Identifier: MIT
// Looks up, parses and lists settings, using the table in config/settings.def.
#pragma once

#include "config/settings.hpp"
#include "config/values/option.hpp"

#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// Puts the working directory in front of a relative `path`. Returns `path` unchanged if the working directory
// is unknown.
std::string absolute_path(std::string_view path);

// All settings, in the order of config/settings.def.
std::span<const Option* const> setting_options();

// Returns nullptr if no setting has that name.
const Option* find_setting(std::string_view name);

// Whether `name` is a setting with Trait::finds_locks.
bool finds_locks(std::string_view name);

// Whether `row` names the subcommand in `uses` or `also_for`. k_with_a_store counts for every subcommand, and
// k_everywhere for none.
bool counts_for(const Option& row, std::string_view subcommand);

// The settings' environment variables, in display order.
std::vector<std::string_view> setting_variables();

// Fills each member of `settings` that config/settings.def declares, from `values` or with its default, and
// checks the table's KLOCK_RULE rows. Errors: those of wrong_value().
Status read_settings(const RawValues& values, Settings& settings);

// Returns a line such as "ttl 30s (KLOCK_TTL)" for each setting that -v shows, in display order.
std::vector<std::string> setting_lines(const Settings& settings, std::string_view subcommand);

// Makes the error for an invalid value, beginning with the value's source: "--ttl: WHY", "KLOCK_TTL: WHY" or
// "/etc/klock/klock.toml:3: ttl: WHY". The kind is usage if the value came from a flag, and config otherwise.
template <class T>
Unexpected<Error> wrong_value(const Setting<T>& given, std::string_view name, const std::string& why,
                              std::string hint = {}) {
  return failure(given.origin == Origin::flag ? ErrorKind::usage : ErrorKind::config,
                 given.source() + ": " + (given.from_file() ? std::string(name) + ": " : "") + why,
                 std::move(hint));
}

}  // namespace klock
