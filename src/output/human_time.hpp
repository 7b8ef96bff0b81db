// SPDX-License-Identifier: MIT
// Formats durations for people to read.
#pragma once

#include <chrono>
#include <string>

namespace klock {

// Uses at most two units: "340ms", "12s", "1m05s", "1h02m", "3d04h". A negative value counts as 0.
std::string human_duration(std::chrono::milliseconds value);

}  // namespace klock
