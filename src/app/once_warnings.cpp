// SPDX-License-Identifier: MIT
#include "app/once_warnings.hpp"

#include "config/values/duration.hpp"
#include "config/values/option.hpp"
#include "config/values/stray_character.hpp"
#include "output/message.hpp"
#include "store/open.hpp"
#include "util/text/number.hpp"
#include "util/text/wall_time.hpp"

#include <fnmatch.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <ctime>

namespace klock {
namespace {

// A daily job comes again this soon after its end, if it takes half a day.
constexpr Duration k_age_of_earlier_day = std::chrono::hours(12);
// A daily job is skipped at least once within this time.
constexpr Duration k_last_day_of_mark = std::chrono::hours(36);
constexpr int k_most_days = 366;

// A key may also be part of a URL, in which %F0 is a byte.
bool has_date_format(const std::string& key) {
  const std::size_t day = key.find("%F");
  return key.starts_with('%') || key.starts_with("+%") || key.find("%Y") != key.npos ||
         key.find("YYYY") != key.npos ||
         (day != key.npos && std::isxdigit(static_cast<unsigned char>(key[day + 2])) == 0);
}

// Whether `key` ends in a date whose month can only be a minute.
bool has_minute_for_month(const std::string& key) {
  if (fnmatch("*20[2-9][0-9]-[1-5][0-9]-[0-3][0-9]", key.c_str(), 0) != 0) return false;
  return key.compare(key.size() - 5, 2, "12") > 0;
}

// The limit on the length keeps a commit id such as "0000012d" out.
bool is_period(const std::string& key) {
  return has_item("hourly, daily, nightly, weekly, monthly, quarterly, yearly",
                  key.substr(key.starts_with('@') ? 1 : 0)) ||
         (key.size() <= 6 && parse_duration(key) &&
          std::isalpha(static_cast<unsigned char>(key.back())) != 0);
}

// Whether `key` is a time of day or a day of the week, which comes round again within the life of a mark.
bool is_recurring(std::string key) {
  // A name may stand in front, but a digit there is probably the date.
  if (const std::size_t at = key.find_last_of("-_/"); at < key.find_first_of("0123456789"))
    key.erase(0, at + 1);
  return std::ranges::any_of(std::array{"%a", "%H:%M", "%H:%M:%S"}, [&](const char* format) {
    tm time{};
    const char* const end = strptime(key.c_str(), format, &time);
    return end != nullptr && *end == '\0';
  });
}

// Whether `key` is the present hour, time of day or day of the month, and its mark was made at the same hour
// of an earlier day, or on the same day of an earlier month. Until then such a key looks like any number.
bool has_come_round(const std::string& key, std::int64_t marked_ms) {
  if (key.size() != 2 && key.size() != 4) return false;  // saves reading the time zone for each skipped run
  const std::string now = local_time(wall_ms());         // 2026-11-29 17:53:00
  const std::string then = local_time(marked_ms);
  if (now.empty() || then.empty()) return false;
  const std::string hour = now.substr(11, 2);
  if (key == hour || key == hour + now.substr(14, 2))
    if (then.compare(11, 2, hour) == 0 && then.compare(0, 10, now, 0, 10) != 0) return true;
  return key == now.substr(8, 2) && then.compare(8, 2, key) == 0 && then.compare(0, 7, now, 0, 7) != 0;
}

// Whether `key` ends in a word for a missing value, or lacks its last part. A key
// with a digit has probably kept its date.
bool lacks_its_value(const std::string& key) {
  const std::string last = key.substr(key.find_last_of("-_:/") + 1);
  return key.find_first_of("0123456789") == key.npos && !key.starts_with('-') &&
         (last.empty() || is_word_for_nothing(last));
}

// The most days of the period that the end of `key` names, if that is a week or longer; otherwise 0.
int days_named_by(const std::string& key) {
  constexpr std::pair<const char*, int> k_periods[] = {{"*[!0-9]20[2-9][0-9][-/_.][01][0-9]", 31},
                                                       {"*[!0-9]20[2-9][0-9]-[01][0-9][-/_.][a-z]*[a-z]", 31},
                                                       {"*[!0-9]20[2-9][0-9]0[1-9]", 31},
                                                       {"*[!0-9]20[2-9][0-9]1[0-2]", 31},
                                                       {"*[!0-9][!0-9][01][0-9][-/_.]20[2-9][0-9]", 31},
                                                       {"  [01][0-9]20[23][0-9]", 31},
                                                       {"*20[2-9][0-9]M[01][0-9]", 31},
                                                       {"*20[2-9][0-9]*W[0-5][0-9]", 7},
                                                       {"*20[2-9][0-9]*Q[1-4]", 92},
                                                       {"*[!a-z]Q[1-4][-/_]20[2-9][0-9]", 92},
                                                       {"*20[2-9][0-9]-H[12]", 184},
                                                       {"*FY20[23][0-9]", 365},
                                                       {"*[!a-z]FY[23][0-9]", 365},
                                                       {"  20[23][0-9]", 365}};
  if (fnmatch("*20[2-9][0-9][01][0-9][0-3][0-9]*", key.c_str(), 0) == 0)
    return 0;  // a day, perhaps with a time
  // The spaces let a pattern say "no digit before this" at the start of the key too.
  for (const auto& [pattern, days] : k_periods)
    if (fnmatch(pattern, ("  " + key).c_str(), FNM_CASEFOLD) == 0) return days;
  for (const char* format : {"%B", "%B%Y", "%B-%Y", "%B_%Y", "%Y%B", "%Y-%B", "%Y_%B"}) {
    tm month{};
    month.tm_year = 120;  // a smaller number than 2020 is a day, as in Dec-23
    const char* const end = strptime(key.c_str(), format, &month);
    if (end != nullptr && *end == '\0' && month.tm_year >= 120) return 31;
  }
  return 0;
}

// A few days on the command line are on purpose, for a job that is only tried at the start of its period.
bool is_mark_too_short(int days, const Setting<Duration>& ttl) {
  const bool is_on_purpose =
      ttl.origin == Origin::flag && ttl.value >= std::chrono::days(1) && ttl.value < std::chrono::days(28);
  return ttl.value < std::chrono::days(days) && !is_on_purpose;
}

bool ends_in_day_or_week(const std::string& key) {
  return std::ranges::any_of(std::array{"*20[2-9][0-9]?[01][0-9]?[0-3][0-9]",
                                        "*20[2-9][0-9][01][0-9][0-3][0-9]", "*20[2-9][0-9]*W[0-5][0-9]"},
                             [&](const char* date) { return fnmatch(date, key.c_str(), 0) == 0; });
}

// A number without a unit is seconds. Beside the key of a day or a week, a small number is meant as days or
// hours.
bool lacks_unit_of_mark(const std::string& key, const RunRequest& request, const Setting<Duration>& ttl) {
  const auto typed = request.flags.find("once-ttl");
  const bool is_number = typed == request.flags.end() || to_number<int>(typed->second.value).has_value();
  return is_number && ttl.value <= std::chrono::seconds(k_most_days) && ends_in_day_or_week(key);
}

// Beside such a key, a few "m" are meant as months.
bool has_minutes_for_months(const std::string& key, const RunRequest& request) {
  const auto typed = request.flags.find("once-ttl");
  return typed != request.flags.end() && fnmatch("[1-6]m", typed->second.value.c_str(), 0) == 0 &&
         ends_in_day_or_week(key);
}

// Whether the mark is about to end by the default of once-ttl. A key that is still in use then has a longer
// period, whatever it looks like. The run that has set the mark may have chosen another time.
bool is_ending_by_default(const Marker& mark, const Setting<Duration>& ttl) {
  const Duration left = ttl.value - Milliseconds(wall_ms() - mark.since_wall_ms);
  return !ttl.given() && left < k_last_day_of_mark && mark.expires_in &&
         *mark.expires_in < k_last_day_of_mark;
}

}  // namespace

void warn_of_slips_in_once(const std::string& key, const RunRequest& request, const Context& context) {
  const auto warn = [&](const std::string& what, const std::string& hint) {
    context.say.tell(about(request.name, "warning: " + what, {}, hint));
  };
  const Setting<Duration>& ttl = context.settings.once_ttl;
  if (has_date_format(key))
    warn("the key of --once '" + key + "' is a format, and so never changes", "use $(date +FORMAT)");
  if (has_item("yesterday, HEAD, {date}, #{date}, <date>", key) || fnmatch("@[A-Z]*@", key.c_str(), 0) == 0)
    warn("--once takes '" + key + "' as a key that never changes", "give the value that it stands for");
  // cron takes the backslash out of `date "+\%F"`, but a shell does not.
  if (fnmatch(R"(*\\[0-9][0-9]*)", key.c_str(), 0) == 0)
    warn(
        "the key of --once '" + key + "' has a backslash, and so differs from the same line's key under cron",
        "write \\% only in a crontab");
  if (has_minute_for_month(key))
    warn("the key of --once '" + key + "' is no date, and may change each minute",
         "the month is %m, and not %M");
  if (lacks_its_value(key))
    warn("the key of --once '" + key + "' seems to lack a value, and so never changes",
         "is a variable empty?");
  if (lacks_unit_of_mark(key, request, ttl))
    warn(std::string(ttl.from_file() ? "once-ttl is in seconds" : "--once-ttl has no unit") +
             ", so the mark of '" + key + "' ends after " + format_duration(ttl.value),
         "add a unit, such as d for days");
  else if (const int days = days_named_by(key); is_mark_too_short(days, ttl))
    warn("the mark of --once may end before the period of '" + key + "' does",
         "give --once-ttl " + std::to_string(days) + "d");
  else if (has_minutes_for_months(key, request))
    warn("m stands for minutes, so the mark of '" + key + "' ends after " + format_duration(ttl.value),
         "for a month, give --once-ttl 31d");
  if (is_period(key) && ttl.origin != Origin::flag)
    warn("--once takes '" + key + "' as a key that never changes, and not as a period",
         "use a date, as in $(date +%F), or --min-hold");
  if (is_recurring(key) && !ttl.given())
    warn("the key of --once '" + key + "' comes round again while its mark lasts", "add the date to it");
  if (const std::string path = unread_markers(context.settings.url); !path.empty())
    warn("the marks in " + path + " do not count, as the URL, HOME or XDG_STATE_HOME leads elsewhere",
         "give all runs the same URL and variables, or remove that directory");
}

void warn_of_outdated_mark(const std::string& name, const Marker& mark, const Context& context) {
  if (mark.since_wall_ms == 0 || context.settings.once_ttl.origin == Origin::flag) return;
  const auto warn = [&](const char* why) {
    context.say.tell(about(name,
                           "warning: skipped, as the key of --once '" + mark.key + "' " + why +
                               ", and was marked at " + local_time(mark.since_wall_ms),
                           {}, "use a date, as in $(date +%F)"));
  };
  if (has_item("today, now, date, true, yes", mark.key) &&
      Milliseconds(wall_ms() - mark.since_wall_ms) > k_age_of_earlier_day)
    warn("never changes");
  else if (has_come_round(mark.key, mark.since_wall_ms))
    warn("has come round again");
  else if (is_ending_by_default(mark, context.settings.once_ttl))
    context.say.tell(about(name,
                           "warning: skipped, but the mark of '" + mark.key + "' ends at " +
                               local_time(wall_ms() + mark.expires_in.value_or(Milliseconds()).count()) +
                               ", and a later run will do the work again",
                           {}, "choose with --once-ttl how long new marks last"));
}

}  // namespace klock
