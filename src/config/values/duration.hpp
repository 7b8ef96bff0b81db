// SPDX-License-Identifier: MIT
// Parses and formats durations, such as "15s" or "1h30m".
#pragma once

#include "util/clock.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace klock {

inline constexpr Duration k_longest_duration = std::chrono::hours(365 * 24);
inline constexpr Duration k_longest_mark_life = std::chrono::days(3653);  // ten years, with their leap days

// Parses a duration as klock(1), "Durations", describes it: "15", "1.5h", "1h 30min", "PT5M",
// "00:05:00". Signs and exponents are not accepted. Returns nullopt if `text` is not a duration or is longer
// than `limit`. `limit` may be up to 100 years.
std::optional<Duration> parse_duration(std::string_view text, Duration limit = k_longest_duration);

// Formats `value` for messages, without rounding and with a single unit: "2m", "90s", "1.5s", "200ms".
std::string format_duration(Duration value);

}  // namespace klock
