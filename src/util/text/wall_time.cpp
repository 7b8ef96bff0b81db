// SPDX-License-Identifier: MIT
#include "util/text/wall_time.hpp"

#include <time.h>

#include <array>
#include <cstdio>

namespace klock {
namespace {

constexpr std::int64_t k_year_10000_ms = 253'402'300'800'000;

// Formats a time like "2026-11-29 17:53:00", with `between` separating the date from the time of day.
std::string date_text(const tm& parts, char between) {
  std::array<char, 96> text{};
  std::snprintf(text.data(), text.size(), "%04d-%02d-%02d%c%02d:%02d:%02d", parts.tm_year + 1900,
                parts.tm_mon + 1, parts.tm_mday, between, parts.tm_hour, parts.tm_min, parts.tm_sec);
  return text.data();
}

bool has_four_digit_year(std::int64_t wall_ms) {
  return wall_ms >= 0 && wall_ms < k_year_10000_ms;
}

// Formats a UTC time. `part` is the fraction of the second, which is written with `digits` digits.
std::string utc_text(std::int64_t wall_ms, std::int64_t part, int digits) {
  const auto seconds = static_cast<time_t>(wall_ms / 1000);
  tm parts{};
  if (!has_four_digit_year(wall_ms) || !::gmtime_r(&seconds, &parts)) return {};
  std::array<char, 32> fraction{};
  std::snprintf(fraction.data(), fraction.size(), ".%0*lldZ", digits, static_cast<long long>(part));
  return date_text(parts, 'T') + fraction.data();
}

}  // namespace

std::string local_time(std::int64_t wall_ms) {
  const auto seconds = static_cast<time_t>(wall_ms / 1000);
  tm parts{};
  if (!has_four_digit_year(wall_ms) || !::localtime_r(&seconds, &parts)) return {};
  return date_text(parts, ' ');
}

std::string utc_time(std::int64_t wall_ms) {
  return utc_text(wall_ms, wall_ms % 1000, 3);
}

std::string utc_time_us(std::int64_t wall_us) {
  return utc_text(wall_us / 1000, wall_us % 1'000'000, 6);
}

std::optional<std::int64_t> parse_utc_time_us(std::string_view text) {
  tm parts{};
  int us = 0;
  const std::string copy(text);
  if (std::sscanf(copy.c_str(), "%4d-%2d-%2dT%2d:%2d:%2d.%6dZ", &parts.tm_year, &parts.tm_mon, &parts.tm_mday,
                  &parts.tm_hour, &parts.tm_min, &parts.tm_sec, &us) != 7)
    return std::nullopt;
  parts.tm_year -= 1900;
  parts.tm_mon -= 1;
  const std::int64_t wall_us = static_cast<std::int64_t>(timegm(&parts)) * 1'000'000 + us;
  // timegm() turns an invalid date, such as month 13, into a valid one. Formatting the result again reveals
  // that.
  if (utc_time_us(wall_us) != text) return std::nullopt;
  return wall_us;
}

}  // namespace klock
