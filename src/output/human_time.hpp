// SPDX-License-Identifier: MIT
// Formats durations and times for people to read.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

namespace klock {

// Uses at most two units: "340ms", "12s", "1m05s", "1h02m", "3d04h". A negative value counts as 0.
std::string human_duration(std::chrono::milliseconds value);

// "today 03:00", "Jan 2 06:00", or only the date after half a year, as in ls(1).
std::string day_and_time(std::int64_t wall_ms, std::int64_t now_ms);

}  // namespace klock
