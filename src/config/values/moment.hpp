// SPDX-License-Identifier: MIT
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace klock {

// The first and the last millisecond since 1970 that a time may mean. "22:00:05" lasts a second, and a local
// time occurs twice when summer time ends.
struct Moment {
  std::int64_t first_ms;
  std::int64_t last_ms;
};

// Parses a time as klock-syntax(7), "Times", describes it. A time of day without a date is the latest one up
// to `now_ms`; but it is today's if yesterday's would not be after `after_ms`. nullopt: not a time. Blocking:
// reads the time zone's file.
std::optional<Moment> parse_moment(std::string_view typed, std::int64_t now_ms, std::int64_t after_ms = 0);

}  // namespace klock
