// SPDX-License-Identifier: MIT
#include "config/values/duration.hpp"

#include "config/values/nearest.hpp"
#include "config/values/option.hpp"

#include <algorithm>
#include <array>
#include <cstdint>

namespace klock {
namespace {

struct Unit {
  std::string_view name;
  Duration length;
};

// The largest unit comes first, as format_duration() takes the first unit that divides the value evenly.
constexpr std::array<Unit, 5> k_units{{{"d", std::chrono::hours(24)},
                                       {"h", std::chrono::hours(1)},
                                       {"m", std::chrono::minutes(1)},
                                       {"s", std::chrono::seconds(1)},
                                       {"ms", std::chrono::milliseconds(1)}}};

bool is_digit(char c) {
  return c >= '0' && c <= '9';
}

// The length of a month is that of systemd.time(7). Its year is six hours longer, and would pass our limit.
constexpr Unit k_spellings[] = {{"y, year, years", std::chrono::days(365)},
                                {"month, months", std::chrono::seconds(2'629'800)},
                                {"w, week, weeks", std::chrono::hours(7 * 24)},
                                {"d, day, days", std::chrono::hours(24)},
                                {"h, hr, hrs, hour, hours", std::chrono::hours(1)},
                                {"m, min, mins, minute, minutes", std::chrono::minutes(1)},
                                {"s, sec, secs, second, seconds", std::chrono::seconds(1)},
                                {"ms, msec, millisecond, milliseconds", std::chrono::milliseconds(1)},
                                {"us, usec, \u00b5s, \u03bcs", std::chrono::microseconds(1)}};

std::optional<Duration> unit_length(std::string_view name) {
  for (const Unit& unit : k_units)  // try the common units first: klock parses some at every start
    if (unit.name == name) return unit.length;
  if (name == "M") return std::nullopt;  // ambiguous: a month for systemd, a minute for other programs
  const std::string lower = usual_spelling(name);
  for (const Unit& unit : k_spellings)
    if (has_item(unit.name, lower)) return unit.length;
  return std::nullopt;
}

// Removes the leading digits from `text` and returns them.
std::string_view take_digits(std::string_view& text) {
  std::size_t count = 0;
  while (count < text.size() && is_digit(text[count])) ++count;
  const std::string_view digits = text.substr(0, count);
  text.remove_prefix(count);
  return digits;
}

std::string fraction(Duration value, const Unit& unit) {
  std::string text = std::to_string(value / unit.length);
  std::int64_t rest = (value % unit.length).count();
  if (rest != 0) text += '.';
  for (std::int64_t scale = unit.length.count() / 10; rest != 0 && scale != 0; scale /= 10) {
    text += static_cast<char>('0' + rest / scale);
    rest %= scale;
  }
  return text.append(unit.name);
}

// Parses a decimal number such as "1.5" and multiplies it by `unit`.
std::optional<Duration> amount_of(std::string_view text, Duration unit, Duration limit) {
  const std::string_view whole = take_digits(text);
  std::string_view part;
  if (!text.empty() && text.front() == '.') {
    text.remove_prefix(1);
    part = take_digits(text);
    if (part.empty()) return std::nullopt;
  }
  if ((whole.empty() && part.empty()) || !text.empty()) return std::nullopt;

  std::int64_t count = 0;
  for (const char digit : whole) {
    count = count * 10 + (digit - '0');
    if (count > limit / unit) return std::nullopt;
  }
  Duration value = unit * count;
  Duration scale = unit;
  for (const char digit : part) {
    scale /= 10;
    value += scale * (digit - '0');
  }
  if (value > limit) return std::nullopt;
  return value;
}

constexpr std::string_view k_number = "0123456789.";

std::string_view without_leading_spaces(std::string_view text) {
  return text.substr(std::min(text.find_first_not_of(' '), text.size()));
}

// Adds up amounts with units: "1h30m", "1 hour 30 min". Each unit must be smaller than the one before it.
std::optional<Duration> sum_of_units(std::string_view text, Duration limit) {
  if (text.empty() || text.ends_with(' ')) return std::nullopt;
  Duration sum = Duration::zero();
  Duration last_unit = Duration::max();
  while (!text.empty()) {
    const std::string_view number = text.substr(0, text.find_first_not_of(k_number));
    text = without_leading_spaces(text.substr(number.size()));
    const std::string_view name = text.substr(0, std::min(text.find_first_of(k_number), text.find(' ')));
    text = without_leading_spaces(text.substr(name.size()));
    const bool is_after_hours = last_unit == std::chrono::hours(1);
    const std::optional<Duration> unit = unit_length(name == "M" && is_after_hours ? "m" : name);
    if (!unit || *unit >= last_unit) return std::nullopt;
    const std::optional<Duration> amount = amount_of(number, *unit, limit);
    if (!amount || sum + *amount > limit) return std::nullopt;
    sum += *amount;
    last_unit = *unit;
  }
  return sum;
}

// Rewrites the text after the P of an ISO 8601 duration with klock's units: "1DT5M" -> "1d5m". Returns "" if
// a letter is unknown or out of place; sum_of_units() checks the rest.
std::string units_of_iso(std::string_view text) {
  std::string units;
  bool in_time = false;
  for (const char c : usual_spelling(text)) {
    if (c == 't' && !in_time && (units.empty() || !is_digit(units.back())))
      in_time = true;
    else if (is_digit(c) || c == '.' || c == ',')
      units += c == ',' ? '.' : c;
    else if (std::string_view(in_time ? "hms" : "ymwd").find(c) == std::string_view::npos || units.empty() ||
             !is_digit(units.back()))
      return {};
    else
      units += c == 'm' && !in_time ? std::string("month") : std::string(1, c);
  }
  return units;
}

// Rewrites "1:05:00" as "1h05m00s". Returns "" for malformed text, and for "05:00", which could mean five
// hours or five minutes.
std::string units_of_clock(std::string_view text) {
  const std::string_view hours = take_digits(text);
  const auto is_field = [&](std::size_t at) {
    return text.size() >= at + 3 && text[at] == ':' && text[at + 1] >= '0' && text[at + 1] <= '5' &&
           is_digit(text[at + 2]);
  };
  if (!is_field(0) || !is_field(3) || (text.size() > 6 && text[6] != '.') ||
      text.find_first_not_of(k_number, 4) != std::string_view::npos)
    return {};
  return std::string(hours).append("h").append(text.substr(1, 2)).append("m").append(text.substr(4)) + "s";
}

}  // namespace

std::optional<Duration> parse_duration(std::string_view text, Duration limit) {
  if (text.find_first_not_of(k_number) == std::string_view::npos)
    return amount_of(text, std::chrono::seconds(1), limit);
  if (text.starts_with('P') || text.starts_with('p'))
    return sum_of_units(units_of_iso(text.substr(1)), limit);
  if (text.find(':') != std::string_view::npos) return sum_of_units(units_of_clock(text), limit);
  return sum_of_units(text, limit);
}

std::string format_duration(Duration value) {
  if (value < Duration::zero()) return "-" + format_duration(-value);
  if (value == Duration::zero()) return "0s";
  for (const Unit& unit : k_units)
    if (value % unit.length == Duration::zero() && unit.name != "ms")
      return std::to_string(value / unit.length).append(unit.name);
  return fraction(value, value < std::chrono::seconds(1) ? k_units[4] : k_units[3]);
}

}  // namespace klock
