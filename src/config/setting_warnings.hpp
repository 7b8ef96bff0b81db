// SPDX-License-Identifier: MIT
// Warns if this host uses another store or prefix than its configuration names. No value is corrected.
#pragma once

#include "config/settings.hpp"

namespace klock {

// Adds to Settings::warnings. `values` are from collect_values(), and `settings` were read from them.
// Blocking: reads files only.
void warn_of_settings(const RawValues& flags, const RawValues& values, Settings& settings);

}  // namespace klock
