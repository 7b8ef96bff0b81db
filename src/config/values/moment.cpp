// SPDX-License-Identifier: MIT
#include "config/values/moment.hpp"

#include "config/values/duration.hpp"
#include "config/values/nearest.hpp"
#include "util/text/number.hpp"

#include <time.h>

#include <algorithm>
#include <cctype>
#include <chrono>
#include <string>
#include <tuple>

namespace klock {
namespace {

constexpr Duration k_farthest = std::chrono::hours(100 * 365 * 24);
constexpr time_t k_day_seconds = 86'400;

// skip_over() and the take_*() functions remove what they have read from the front of `text`. They expect
// `text` in lower case.
bool skip_over(std::string_view& text, std::string_view start) {
  if (!text.starts_with(start)) return false;
  text.remove_prefix(start.size());
  return true;
}

std::size_t count_digits(std::string_view text) {
  return std::min(text.find_first_not_of("0123456789"), text.size());
}

bool take_field(std::string_view& text, std::size_t digits, int most, int& field) {
  if (count_digits(text) < digits) return false;
  field = leading_number<int>(text.substr(0, digits));
  text.remove_prefix(digits);
  return field <= most;
}

// Reads a date into `day`, which must hold today's date on entry. If `text` does not begin with a date,
// returns false and changes nothing.
bool take_date(std::string_view& text, tm& day) {
  for (const auto& [word, days] : {std::pair{"yesterday", -1}, {"today", 0}, {"tomorrow", 1}})
    if (skip_over(text, word)) {
      day.tm_mday += days;
      return true;
    }
  std::string_view rest = text;
  int year = 0;
  int month = 0;
  int number = 0;
  const char* const between = text.substr(std::min<std::size_t>(text.size(), 4)).starts_with('/') ? "/" : "-";
  if (!take_field(rest, 4, 9999, year) || !skip_over(rest, between) || !take_field(rest, 2, 12, month) ||
      !skip_over(rest, between) || !take_field(rest, 2, 31, number) ||
      !(std::chrono::year(year) / month / number).ok())
    return false;
  day.tm_year = year - 1900;
  day.tm_mon = month - 1;
  day.tm_mday = number;
  text = rest;
  return true;
}

struct TimeOfDay {
  int hour = 0;
  int minute = 0;
  int second = 0;
  Moment within_second{0, 0};
  bool is_local = true;
  int minutes_east = 0;  // the offset from UTC; not used if is_local
  int summer = -1;       // as tm_isdst, if the name of our own zone tells
};

// Reads a time zone: "Z", " UTC", "+01", "+0100", "-01:00", or the name of our own zone.
bool take_zone(std::string_view& text, TimeOfDay& time) {
  time.is_local = false;
  skip_over(text, " ");
  if (skip_over(text, "z") || skip_over(text, "utc") || skip_over(text, "gmt")) return true;
  for (const int summer : {0, 1})
    if (std::isalpha(static_cast<unsigned char>(*tzname[summer])) != 0 &&
        text == usual_spelling(tzname[summer])) {
      text = {};
      time.summer = summer;
      time.is_local = true;
      return true;
    }
  const bool west = skip_over(text, "-");
  int hours = 0;
  int minutes = 0;
  if ((!west && !skip_over(text, "+")) || !take_field(text, 2, 23, hours)) return false;
  if ((skip_over(text, ":") || !text.empty()) && !take_field(text, 2, 59, minutes)) return false;
  time.minutes_east = (west ? -1 : 1) * (hours * 60 + minutes);
  return true;
}

// Reads "am" or "pm".
bool take_half_of_day(std::string_view& text, TimeOfDay& time) {
  const bool is_late = text == "pm" || text == " pm";
  if ((!is_late && text != "am" && text != " am") || time.hour < 1 || time.hour > 12) return false;
  time.hour = time.hour % 12 + (is_late ? 12 : 0);
  text = {};
  return true;
}

// Reads a time of day: H:MM[:SS[.FRACTION]][ZONE], or one with "am" or "pm".
bool take_time(std::string_view& text, TimeOfDay& time) {
  if (text == "noon" || text == "midnight") text = text == "noon" ? "12:00" : "00:00";
  if (!take_field(text, count_digits(text) == 1 ? 1 : 2, 23, time.hour)) return false;
  if (take_half_of_day(text, time)) return true;
  if (!skip_over(text, ":") || !take_field(text, 2, 59, time.minute)) return false;
  if (skip_over(text, ":")) {
    if (!take_field(text, 2, 59, time.second)) return false;
    time.within_second = {0, 999};
    if (skip_over(text, ".") || skip_over(text, ",")) {
      const std::string digits(text.substr(0, count_digits(text)));
      if (digits.empty()) return false;
      text.remove_prefix(digits.size());
      const int ms = leading_number<int>((digits + "00").substr(0, 3));
      time.within_second = {ms, ms};
    }
  }
  return text.empty() || take_half_of_day(text, time) || take_zone(text, time);
}

// Converts a local time to seconds since 1970, with `summer` as its tm_isdst. If `summer` is wrong for that
// time, the C library decides whether summer time applies.
std::int64_t local_seconds(const tm& parts, int summer) {
  tm tried = parts;
  tried.tm_isdst = summer;
  const time_t seconds = ::mktime(&tried);
  return summer < 0 || (seconds != -1 && tried.tm_isdst == summer) ? seconds : local_seconds(parts, -1);
}

Moment moment_at(tm day, const TimeOfDay& time) {
  day.tm_hour = time.hour;
  day.tm_min = time.minute - time.minutes_east;
  day.tm_sec = time.second;
  day.tm_isdst = time.summer;
  const bool is_exact = !time.is_local || time.summer >= 0;
  const std::int64_t one = !is_exact       ? local_seconds(day, 0)
                           : time.is_local ? ::mktime(&day)
                                           : ::timegm(&day);
  const std::int64_t other = is_exact ? one : local_seconds(day, 1);
  return {std::min(one, other) * 1000 + time.within_second.first_ms,
          std::max(one, other) * 1000 + time.within_second.last_ms};
}

// Inserts the separators into a compact time or date: "0300" becomes "03:00", and "20261227t030000z" becomes
// "2026-12-27 03:00:00z". Other text is returned unchanged. That includes "1200", which may be meant as
// seconds: a time without a date needs a leading 0.
std::string with_separators(std::string_view text) {
  std::string result;
  const std::size_t digits = count_digits(text);
  // A number with 00 in the place of the day is not a date; it may be a round number of seconds. Ten digits
  // are read as YYYYMMDDHH if they are 2020000000 or more, begin with 20, and have a month of at most 12. As
  // seconds since 1970 they would mean the year 2034 or later.
  const bool has_hour_only =
      digits == 10 && digits == text.size() && text >= "202" && text.substr(4, 2) <= "12";
  if ((digits == 8 || has_hour_only || digits == 12 || digits == 14) && text.starts_with("20") &&
      text.substr(6, 2) != "00") {
    result.append(text.substr(0, 4))
        .append("-")
        .append(text.substr(4, 2))
        .append("-")
        .append(text.substr(6, 2));
    text.remove_prefix(8);
    if (text.empty()) return result;
    result += ' ';
    if (has_hour_only) return result.append(text).append(":00");
    if (!skip_over(text, "t")) skip_over(text, " ");
  } else if (!text.starts_with('0') || digits != text.size()) {
    return std::string(text);
  }
  const std::size_t clock = count_digits(text);
  if (clock != 4 && clock != 6) return result.append(text);
  result.append(text.substr(0, 2));
  for (std::size_t at = 2; at < clock; at += 2) result.append(":").append(text.substr(at, 2));
  return result.append(text.substr(clock));
}

// Parses a time as journalctl, systemctl, date(1) and mail print it. A zone's name must be UTC or our own.
std::optional<Moment> printed_time(std::string text, time_t now, std::int64_t after_ms) {
  tm today{};
  ::localtime_r(&now, &today);
  TimeOfDay time{.within_second = {0, 999}};
  for (const std::string_view zone :
       {"UTC", "GMT", static_cast<const char*>(tzname[0]), static_cast<const char*>(tzname[1])})
    if (const std::size_t at = text.find(" " + std::string(zone));
        at != text.npos && !zone.empty() && (text + " ").compare(at + 1 + zone.size(), 1, " ") == 0) {
      text.erase(at, zone.size() + 1);
      time.is_local = zone != "UTC" && zone != "GMT";
      time.summer = zone == tzname[0] ? 0 : 1;
      break;
    }
  for (const std::string_view format :
       {"%b %d %T", "%b %d %R", "%b %d", "%b %d %Y", "%b %d, %Y", "%b %d %Y %T", "%b %d %Y %R", "%d %b %Y",
        "%d %b %Y %T", "%d %b %Y %R", "%a %Y-%m-%d %T", "%a, %d %b %Y %T", "%a %b %d %T %Y", "%a %b %d %r %Y",
        "%a %d %b %T %Y", "%a %d %b %Y %T", "%a %d %b %Y %r", "%a, %d %b %Y %T %z"}) {
    tm day{};
    day.tm_year = today.tm_year;
    const char* const end = ::strptime(text.c_str(), format.data(), &day);
    if (end == nullptr || *end != '\0') continue;
    // strptime(3) accepts February 30, and takes the end of "Dec 23 22" or "Dec 23 2200" for a year.
    const bool has_year = format.find("%Y") != format.npos;
    const std::chrono::year year(has_year ? day.tm_year + 1900 : 2000);
    if (day.tm_year < 70 || (format == "%b %d %Y" && day.tm_year >= 200) ||
        !(year / (day.tm_mon + 1) / day.tm_mday).ok())
      continue;
    time.is_local = time.is_local && !format.ends_with("%z");
    time.minutes_east = static_cast<int>(day.tm_gmtoff / 60);
    std::tie(time.hour, time.minute, time.second) = std::tuple(day.tm_hour, day.tm_min, day.tm_sec);
    const Moment moment = moment_at(day, time);
    if (has_year || moment.first_ms / 1000 <= now + k_day_seconds) return moment;
    // Without a year, a time after tomorrow is one of last year.
    --day.tm_year;
    const Moment earlier = moment_at(day, time);
    return earlier.last_ms > after_ms ? earlier : moment;
  }
  return std::nullopt;
}

// Parses a time since 1970: "@SECONDS[.FRACTION]", ten digits of seconds without the '@', or thirteen digits
// of milliseconds.
std::optional<Moment> since_1970(std::string_view text) {
  const bool marked = skip_over(text, "@");
  const std::size_t digits = count_digits(text);
  const auto number = to_number<std::int64_t>(text.substr(0, digits));
  if (number && digits == 13 && digits == text.size()) return Moment{*number, *number};
  if (!number || digits > 11 || (!marked && digits != 10)) return std::nullopt;
  text.remove_prefix(digits);
  if (text.empty()) return Moment{*number * 1000, *number * 1000 + 999};
  if (!skip_over(text, ".") || text.empty() || count_digits(text) != text.size()) return std::nullopt;
  const std::int64_t ms = *number * 1000 + leading_number<int>((std::string(text) + "00").substr(0, 3));
  return Moment{ms, ms};
}

// Parses a relative time ("1h", "1 hour ago", "-1h", "now-1h") and returns how long ago that is. The result
// is negative for a time in the future ("+1h").
std::optional<Duration> time_ago(std::string_view text) {
  const std::string lower = usual_spelling(text);
  if (lower == "now") return Duration::zero();
  if (lower.starts_with("now-") || lower.starts_with("now+")) text.remove_prefix(3);
  const bool ahead = skip_over(text, "+");
  if (!ahead && !skip_over(text, "-") && lower.ends_with(" ago")) text.remove_suffix(4);
  // Refuse a bare "22:00:05" and "22.30", although they parse as durations: the user means a time of day or a
  // date.
  const bool is_number = text.find_first_not_of("0123456789.") == std::string_view::npos;
  if ((text.size() == lower.size() && text.find(':') != std::string_view::npos) ||
      (is_number && text.size() == 5 && text[2] == '.'))
    return std::nullopt;
  const auto length = parse_duration(text, is_number ? k_longest_duration : k_farthest);
  return length && ahead ? std::optional(-*length) : length;
}

}  // namespace

std::optional<Moment> parse_moment(std::string_view typed, std::int64_t now_ms, std::int64_t after_ms) {
  const std::string lower = usual_spelling(typed);
  const std::string separated = with_separators(lower);
  if (const auto moment = separated == lower ? since_1970(typed) : std::nullopt) return moment;
  if (const auto ago = separated == lower ? time_ago(typed) : std::nullopt) {
    const std::int64_t then = now_ms - std::chrono::ceil<std::chrono::milliseconds>(*ago).count();
    return Moment{then, then};
  }
  std::string_view text = separated;
  const auto now = static_cast<time_t>(now_ms / 1000);
  if (const auto printed = printed_time(std::string(typed), now, after_ms)) return printed;
  tm day{};
  if (!::localtime_r(&now, &day)) return std::nullopt;
  TimeOfDay time;
  const bool has_date = take_date(text, day);
  if (has_date && text.empty()) return moment_at(day, time);
  if (has_date && !skip_over(text, " ") && !skip_over(text, "t")) return std::nullopt;
  if (!take_time(text, time) || !text.empty()) return std::nullopt;
  if (has_date) return moment_at(day, time);

  const time_t in_zone = now + time_t{60} * time.minutes_east;  // the typed zone's date may differ from ours
  if (!time.is_local && !::gmtime_r(&in_zone, &day)) return std::nullopt;
  const Moment today = moment_at(day, time);
  --day.tm_mday;
  const Moment yesterday = moment_at(day, time);
  return today.first_ms > now_ms && yesterday.last_ms > after_ms ? yesterday : today;
}

}  // namespace klock
