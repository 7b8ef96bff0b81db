// SPDX-License-Identifier: MIT
// Finds settings that are valid, but almost surely not what the user has meant. No value is corrected.
#pragma once

#include "config/settings.hpp"

namespace klock {

// Adds to Settings::warnings. `values` are from collect_values(), and `settings` were read from them.
// Blocking: reads files only.
void warn_of_settings(const RawValues& flags, const RawValues& values, std::string_view subcommand,
                      Settings& settings);

}  // namespace klock
