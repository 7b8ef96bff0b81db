// SPDX-License-Identifier: MIT
// Finds the signs that this host would use another store or prefix than its user means. No value is
// corrected, because that could move the locks of an existing service.
#pragma once

#include "config/settings.hpp"

namespace klock {

// Fills Settings::doubts. `values` are from collect_values(), and `settings` were read from them.
// Blocking: reads files only.
void find_store_doubts(const RawValues& values, Settings& settings);

}  // namespace klock
