// SPDX-License-Identifier: MIT
#include "output/human_time.hpp"

#include "util/text/number.hpp"
#include "util/text/wall_time.hpp"

#include <algorithm>
#include <array>
#include <cstdio>

namespace klock {
namespace {

std::string two_units(std::int64_t large, const char* large_name, std::int64_t small,
                      const char* small_name) {
  std::array<char, 48> text{};
  std::snprintf(text.data(), text.size(), "%lld%s%02lld%s", static_cast<long long>(large), large_name,
                static_cast<long long>(small), small_name);
  return text.data();
}

}  // namespace

std::string human_duration(std::chrono::milliseconds value) {
  const std::int64_t ms = std::max<std::int64_t>(value.count(), 0);
  const std::int64_t s = ms / 1000;
  if (ms == 0) return "0s";
  if (s == 0) return std::to_string(ms) + "ms";
  if (s < 60) return std::to_string(s) + "s";
  if (s < 3600) return two_units(s / 60, "m", s % 60, "s");
  if (s < 86400) return two_units(s / 3600, "h", s / 60 % 60, "m");
  return two_units(s / 86400, "d", s / 3600 % 24, "h");
}

std::string day_and_time(std::int64_t wall_ms, std::int64_t now_ms) {
  const std::string time = local_time(wall_ms);
  if (time.empty()) return "-";
  std::string date = time.substr(0, 10);
  if (local_time(now_ms).starts_with(date)) return "today" + time.substr(10, 6);
  if (std::chrono::milliseconds(now_ms - wall_ms) > std::chrono::days(180)) return date;
  const std::string months = "JanFebMarAprMayJunJulAugSepOctNovDec";
  return months.substr(3 * (leading_number<std::size_t>(time.substr(5)) - 1), 3) + " " +
         std::to_string(leading_number<int>(time.substr(8))) + time.substr(10, 6);
}

}  // namespace klock
