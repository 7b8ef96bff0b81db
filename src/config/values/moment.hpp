// SPDX-License-Identifier: MIT
// Parses the points in time that options such as --since and --until take.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace klock {

// The first and the last millisecond since 1970 that a typed time may mean. The two can differ: "22:00:05"
// covers a whole second, and a local time occurs twice when summer time ends.
struct Moment {
  std::int64_t first_ms;
  std::int64_t last_ms;
};

// Parses a time as klock-log(1), "Times", describes it. A time of day without a date means today. If that
// time has not come yet at `now_ms`, it means yesterday, provided that yesterday's time is later than
// `after_ms`. A day without a year goes back a year in the same way. Returns nullopt if `typed` is not a
// time. A plain number is seconds unless it can only be a time or a date, as 0300 and 20261223. Blocking:
// reads the time zone's file.
std::optional<Moment> parse_moment(std::string_view typed, std::int64_t now_ms, std::int64_t after_ms = 0);

}  // namespace klock
