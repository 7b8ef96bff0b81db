// SPDX-License-Identifier: MIT
// Tells what a line of `klock flock` would do, which locks its file before it asks the store.
#pragma once

#include "app/dry_run/store_forecast.hpp"

namespace klock {

// Like forecast_in_store(), for the file with the real path `path`. `fd` is the descriptor of --fd. Reads all
// of /proc.
Result<Forecast> forecast_for_file(Gate& gate, const std::string& path, std::optional<int> fd,
                                   DryRunReport& report);

}  // namespace klock
