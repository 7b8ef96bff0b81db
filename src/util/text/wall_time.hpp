// SPDX-License-Identifier: MIT
// Formats and parses times of the wall clock. The formatting functions accept any number, even an untrusted
// one, and return "" for a time outside the years 1970 to 9999.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace klock {

// Formats milliseconds since 1970 as local time: "2026-11-29 17:53:00".
std::string local_time(std::int64_t wall_ms);

// Formats milliseconds since 1970 as UTC: "2026-11-29T16:53:00.123Z".
std::string utc_time(std::int64_t wall_ms);

// Formats microseconds since 1970 as UTC: "2026-11-29T16:53:00.123456Z".
std::string utc_time_us(std::int64_t wall_us);
// Parses a text of utc_time_us() back into microseconds since 1970. Returns nullopt for any other text.
std::optional<std::int64_t> parse_utc_time_us(std::string_view text);

}  // namespace klock
