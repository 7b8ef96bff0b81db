// SPDX-License-Identifier: MIT
#include "util/text/wall_time.hpp"

#include <time.h>

#include <array>
#include <chrono>
#include <cstdio>
#include <ctime>

namespace klock {
namespace {

constexpr std::int64_t k_year_10000_ms = 253'402'300'800'000;

bool has_four_digit_year(std::int64_t wall_ms) {
  return wall_ms >= 0 && wall_ms < k_year_10000_ms;
}

// `part` is the fraction of the second, which is written with `digits` digits. gmtime_r(3) would read the
// file of the local time zone, and add a hundredth to the time of a local run.
std::string utc_text(std::int64_t wall_ms, std::int64_t part, int digits) {
  if (!has_four_digit_year(wall_ms)) return {};
  const std::chrono::sys_seconds time{std::chrono::seconds(wall_ms / 1000)};
  const auto day = std::chrono::floor<std::chrono::days>(time);
  const std::chrono::year_month_day date(day);
  const auto second = static_cast<int>((time - day).count());
  std::array<char, 128> text{};
  std::snprintf(text.data(), text.size(), "%d-%02u-%02uT%02d:%02d:%02d.%0*dZ", int{date.year()},
                unsigned{date.month()}, unsigned{date.day()}, second / 3600, second / 60 % 60, second % 60,
                digits, static_cast<int>(part));
  return text.data();
}

}  // namespace

std::string local_time(std::int64_t wall_ms) {
  const auto seconds = static_cast<time_t>(wall_ms / 1000);
  tm parts{};
  if (!has_four_digit_year(wall_ms) || !::localtime_r(&seconds, &parts)) return {};
  std::array<char, 32> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "%F %T", &parts)};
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
