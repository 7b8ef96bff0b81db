// SPDX-License-Identifier: MIT
#include "app/slip_warnings.hpp"

#include "config/values/duration.hpp"
#include "config/values/item_list.hpp"
#include "config/values/option.hpp"
#include "config/values/stray_character.hpp"
#include "flock/file_name.hpp"
#include "flock/own_lock.hpp"
#include "output/message.hpp"
#include "proc/mounts.hpp"
#include "store/open.hpp"
#include "util/environment.hpp"
#include "util/files/base_name.hpp"
#include "util/text/number.hpp"
#include "util/text/split.hpp"
#include "util/text/wall_time.hpp"

#include <fnmatch.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <ctime>

namespace klock {
namespace {

constexpr std::size_t k_longest_listed_key = 1000;
// A daily job comes again this soon after its end, if it takes half a day.
constexpr Duration k_age_of_earlier_day = std::chrono::hours(12);
constexpr int k_most_days = 366;
// A store that is slow or away must not delay the run for the sake of a warning.
constexpr Duration k_time_for_warning = std::chrono::milliseconds(250);

// A script may take any text for a name, such as that of a file. So only `run` warns of all forms of
// variables.
bool has_braced_variable(const std::string& name) {
  return name.find("${") != std::string::npos || name.find("{{") != std::string::npos;
}

// A key may also be part of a URL, in which %F0 is a byte.
bool has_date_format(const std::string& key) {
  const std::size_t day = key.find("%F");
  return key.starts_with('%') || key.starts_with("+%") || key.find("%Y") != key.npos ||
         key.find("YYYY") != key.npos ||
         (day != key.npos && std::isxdigit(static_cast<unsigned char>(key[day + 2])) == 0);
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
  const std::string now = local_time(wall_ms());  // 2026-11-29 17:53:00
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
                                                       {"*[!0-9]20[2-9][0-9]0[1-9]", 31},
                                                       {"*[!0-9]20[2-9][0-9]1[0-2]", 31},
                                                       {"*[!0-9][!0-9][01][0-9][-/_.]20[2-9][0-9]", 31},
                                                       {"*20[2-9][0-9]*W[0-5][0-9]", 7},
                                                       {"*20[2-9][0-9]*Q[1-4]", 92},
                                                       {"*[!a-z]Q[1-4][-/_]20[2-9][0-9]", 92},
                                                       {"*20[2-9][0-9]-H[12]", 184},
                                                       {"*FY20[23][0-9]", 365},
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

// A number without a unit is seconds. Beside the key of a day or a week, a small number is meant as days or
// hours.
bool lacks_unit_of_mark(const std::string& key, const RunRequest& request, const Setting<Duration>& ttl) {
  const auto typed = request.flags.find("once-ttl");
  const bool is_number = typed == request.flags.end() || to_number<int>(typed->second.value).has_value();
  return is_number && ttl.value <= std::chrono::seconds(k_most_days) &&
         std::ranges::any_of(std::array{"*20[2-9][0-9]?[01][0-9]?[0-3][0-9]",
                                        "*20[2-9][0-9][01][0-9][0-3][0-9]", "*20[2-9][0-9]*W[0-5][0-9]"},
                             [&](const char* date) { return fnmatch(date, key.c_str(), 0) == 0; });
}

// Whether the shell finds no command in `text`, and so succeeds: the text is only a variable that it lacks.
bool is_missing_variable(std::string text) {
  if (!text.starts_with('$')) return false;
  text = text.starts_with("${") && text.ends_with('}') ? text.substr(2, text.size() - 3) : text.substr(1);
  return fnmatch("*[!A-Za-z0-9_]*", text.c_str(), 0) != 0 && !text.starts_with("KLOCK_") &&
         variable_text(text.c_str()).empty();
}

// Whether the last command of `check` is like `test -f $FILE` or `[ "$A" = "$B" ]`, and the variables are
// empty, here or in the caller's shell. test(1) takes an operator without an operand for a string, and
// succeeds.
bool lacks_operands(const std::string& check) {
  const std::size_t last = check.starts_with("cd ") ? check.find("&& ") : check.npos;
  std::vector<std::string> words = split_at(last == check.npos ? check : check.substr(last + 3), ' ');
  if (words.empty() || !has_item("test, [", words.front())) return false;
  if (words.back() == "]") words.pop_back();
  const bool compares = std::ranges::count(words, "=") == 1;
  std::erase_if(words, [&](const std::string& word) {
    const bool is_quoted = compares && word.size() > 2 && word.starts_with('"') && word.ends_with('"');
    return is_missing_variable(is_quoted ? word.substr(1, word.size() - 2) : word);
  });
  return words.size() == 2 && has_item("=, -d, -e, -f, -n, -r, -s", words[1]);
}

// Whether a process other than our callers has a flock(2) lock on the file.
bool is_locked_by_stranger(const std::string& path) {
  // Reading the kernel's list takes milliseconds, which a script that locks its own name should not pay.
  if (access(path.c_str(), X_OK) == 0) return false;
  const std::vector<FileLock> locks = locks_on(file_identity(path)).value_or(std::vector<FileLock>());
  return !locks.empty() && std::ranges::none_of(locks_of_callers(), [&](const FileLock& ours) {
    return ours.is_on_file_of(locks.front());
  });
}

bool is_known_to_be_held(const std::string& name, const Context& context) {
  const LockName lock{name, context.settings.prefix.value + name};
  const auto state = context.store->inspect(lock, BootClock::now() + k_time_for_warning, {});
  return state && !state->holders.empty();
}

// The names that begin with `start` and that a job in the log has taken, oldest first.
std::vector<std::string> names_of_jobs(const std::string& start, const Context& context) {
  const auto log =
      context.store->history().events({.name_start = start}, BootClock::now() + k_time_for_warning, {});
  std::vector<std::string> names;
  if (!log) return names;
  for (const Event& event : log->events)
    if (event.kind == EventKind::acquired && event.who.program != k_maintenance_program &&
        event.lock.name.starts_with(start))
      names.push_back(event.lock.name);
  return names;
}

// Returns a lock NAME:ITEM from the log, if no job in the log has used NAME itself; otherwise "".
std::string item_used_instead_of(const std::string& name, const Context& context) {
  const std::vector<std::string> items = names_of_jobs(name + ':', context);
  if (items.empty()) return {};
  const std::vector<std::string> all = names_of_jobs(name, context);
  return !all.empty() && std::ranges::count(all, name) == 0 ? items.back() : "";
}

void warn_of_lock_file(const std::string& name, bool is_maintenance, const Context& context) {
  const auto named = flock_path(name);
  if (!named && !name.starts_with('/') && !(is_maintenance && name.ends_with(".lock"))) return;
  const bool is_file = access(name.c_str(), F_OK) == 0;
  const std::string files = flock_name(real_path(named.value_or(name)));
  const bool is_host_only = context.store->capabilities().host_only;
  if (files == name && !is_host_only) return;
  const bool means_file =
      named ||
      (is_maintenance && (is_file || std::ranges::count(names_of_jobs(files, context), files) > 0)) ||
      is_known_to_be_held(files, context);
  if (means_file && is_host_only)
    context.say.tell(about(
        name,
        "warning: this does not keep 'klock flock' out, as only the file's own lock counts in this store",
        context.store->describe(), "to lock the file, use klock flock, as in: klock flock FILE sleep 2h"));
  else if (means_file)
    context.say.tell(about(name, "warning: this is not the lock that 'klock flock' takes for the file", {},
                           "the name of that lock is " + files));
  else if (is_file && is_locked_by_stranger(name) && !is_known_to_be_held(name, context))
    context.say.tell(
        about(name, "warning: this is only a name, and does not exclude the process that has locked the file",
              {}, "to lock the file, use klock flock"));
}

bool is_list_or_range(const std::string& name) {
  return name.find(',') != name.npos || fnmatch("*:[0-9]-[0-9]*", name.c_str(), 0) == 0;
}

// The locks that a name such as `a,b`, `gpu:0,1` or `gpu:0-3` may stand for.
std::vector<std::string> names_in_list(const std::string& name) {
  std::vector<std::string> names = split_at(name, ',');
  if (const std::size_t colon = name.rfind(':'); colon != name.npos)
    for (const std::string& item : parse_items(name.substr(colon + 1)).value_or(std::vector<std::string>()))
      names.push_back(name.substr(0, colon + 1) + item);
  std::erase(names, name);
  return names;
}

// Whether the store is in the /tmp or /var/tmp that systemd has made for our service alone.
bool is_in_private_tmp(const StoreUrl& url) {
  const auto* const local = std::get_if<LocalUrl>(&url);
  if (local == nullptr || variable_text("INVOCATION_ID").empty()) return false;
  std::string path = local->directory;
  if (!path.starts_with("/tmp") && !path.starts_with("/var/tmp")) return false;
  while (!path.empty() && access(path.c_str(), F_OK) != 0) path.resize(path.rfind('/'));
  return mount_of(path).value_or(Mount{}).root.find("/systemd-private-") != path.npos;
}

void warn_of_empty_commands(const RunRequest& request, const Context& context) {
  const auto warn = [&](const std::string& what, const std::string& hint) {
    context.say.tell(about(request.name, "warning: " + what, {}, hint));
  };
  if (request.shell_command == "")
    warn(request.once ? "the command of -c is empty, but --once will mark it as done"
                      : "the command of -c is empty",
         "is a variable empty?");
  for (const auto& text : {request.shell_command, request.unless})
    if (text && is_missing_variable(*text))
      warn("the command '" + *text + "' is an empty variable, and so always succeeds", "export the variable");
  if (lacks_operands(request.unless.value_or("")))
    warn("an operand is an empty variable, so the check of --unless always succeeds",
         "set and export the variable");
}

void warn_of_slips_in_once(const std::string& key, const RunRequest& request, const Context& context) {
  const auto warn = [&](const std::string& what, const std::string& hint) {
    context.say.tell(about(request.name, "warning: " + what, {}, hint));
  };
  const Setting<Duration>& ttl = context.settings.once_ttl;
  if (has_date_format(key))
    warn("the key of --once '" + key + "' is a format, and so never changes", "use $(date +FORMAT)");
  if (has_item("yesterday, HEAD, {date}, #{date}, <date>", key) || fnmatch("$[1-9]", key.c_str(), 0) == 0 ||
      fnmatch("@[A-Z]*@", key.c_str(), 0) == 0)
    warn("--once takes '" + key + "' as a key that never changes", "give the value that it stands for");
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
  if (is_period(key) && ttl.origin != Origin::flag)
    warn("--once takes '" + key + "' as a key that never changes, and not as a period",
         "use a date, as in $(date +%F), or --min-hold");
  if (is_recurring(key) && !ttl.given())
    warn("the key of --once '" + key + "' comes round again while its mark lasts", "add the date to it");
  if (const std::string path = unread_markers(context.settings.url); !path.empty())
    warn("the marks in " + path + " do not count, as HOME or XDG_STATE_HOME leads elsewhere",
         "give all runs the same variables, or remove that directory");
}

}  // namespace

void warn_of_slips_in_name(const std::string& name, const std::optional<std::string>& key,
                           const Context& context) {
  const auto warn = [&](const std::string& what, const char* hint) {
    Messenger(context.settings.verbosity.value).tell(about(name, "warning: " + what, {}, hint));
  };
  if (is_in_quotes(key.value_or(name)))
    warn("the quotes are part of the lock's name, so it differs from the lock without them",
         "remove them on all hosts at once");
  else if (const std::string stray = key ? stray_character(*key) : ""; !stray.empty())
    warn("the value of --key " + stray + ", which is part of it", "remove it on all hosts at once");
  if (key && key->size() > k_longest_listed_key && context.store->capabilities().host_only)
    warn("this store may not list a key of more than 1,000 bytes", "give --key to status and wait too");
  if (has_braced_variable(name))
    warn("the name contains a variable that was not expanded", "it is taken as it stands");
  if (!flock_path(name) && is_in_private_tmp(context.settings.url))
    warn("with PrivateTmp, " + context.store->describe() + " excludes nobody outside of this service",
         "use the default store, or a directory outside of /tmp and /var/tmp");
}

void warn_of_prefixed_name(const std::string& name, const Context& context) {
  const auto plain = plain_name(context.settings.prefix.value, name);
  if (plain && *plain != name && is_known_to_be_held(*plain, context))
    context.say.tell(about(name, "warning: this is taken as a name, but it is the key of a lock in use",
                           context.store->describe(), "leave out the prefix"));
}

void warn_of_similar_lock(const std::string& name, bool is_maintenance, const Context& context) {
  warn_of_prefixed_name(name, context);
  warn_of_lock_file(name, is_maintenance, context);
  // A line of cron always has the same spelling, and should not cause mail.
  if ((name.starts_with("./") || name.starts_with("../")) && isatty(STDERR_FILENO) != 0)
    context.say.tell(about(name, "warning: this is only a name, so another path to the file is another lock",
                           {}, "choose a fixed name, or use klock flock"));
}

void warn_of_several_names(const AcquireRequest& request, const Context& context) {
  const auto warn = [&](const std::string& what) {
    context.say.tell(about(request.name, "warning: " + what, {}, "acquire each lock on its own"));
  };
  if (request.name.ends_with('*') || is_list_or_range(request.name))
    return warn("this is taken as one name, and not as a pattern, a list or a range");
  // Hundreds of slots may be taken in a row, and each would read a longer log.
  if (request.mode == Mode::slots) return;
  if (const std::string item = item_used_instead_of(request.name, context); !item.empty())
    warn("this lock does not cover '" + item + "'");
}

void warn_of_busy_items(const std::string& name, const Context& context) {
  const auto warn = [&](const std::string& item) {
    context.say.tell(about(name, "warning: this lock does not cover '" + item + "', which is in use", {},
                           "wait for each lock on its own"));
  };
  const Instant deadline = BootClock::now() + k_time_for_warning;
  for (const std::string& item : is_list_or_range(name) ? names_in_list(name) : std::vector<std::string>())
    if (BootClock::now() < deadline && is_known_to_be_held(item, context)) return warn(item);
  const auto items = context.store->list(name + ":*", deadline, {});
  if (items && !items->empty() && !item_used_instead_of(name, context).empty())
    warn(items->front().lock.name);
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
}

void warn_of_slips_in_path(const std::string& path, const Context& context) {
  const std::string accident = path.find(" #") != path.npos ? "contains a comment" : stray_character(path);
  if (has_braced_variable(path))
    context.say.tell(about(path, "warning: the path contains a variable that was not expanded", {},
                           "it is taken as it stands"));
  if (context.store->capabilities().host_only) return;
  // Kubernetes keeps the files of a ConfigMap or a Secret in a directory that is named after its creation.
  if (fnmatch("*/..2???_??_??_*", path.c_str(), 0) == 0)
    context.say.tell(about(path, "warning: this real path differs in each pod, and so does the lock", {},
                           "lock a file outside of the volume, or use klock run"));
  if (accident.empty()) return;
  context.say.tell(
      about(path, "warning: the path " + accident + ", so its lock differs from that of the plain path", {},
            "remove it on all hosts at once"));
}

void warn_of_slips_in_options(const RunRequest& request, const Context& context) {
  const auto warn = [&](const std::string& what, const std::string& hint) {
    context.say.tell(about(request.name, "warning: " + what, {}, hint));
  };
  const auto check = [&](const std::string& subject, const std::string& value) {
    if (has_unexpanded_variable(value))
      warn(subject + " '" + value + "' contains a variable that was not expanded",
           "it is taken as it stands");
    else if (is_in_quotes(value) && value != request.key)
      warn("the quotes are part of " + subject, "remove them on all hosts at once");
  };
  if (!has_braced_variable(request.name) && has_unexpanded_variable(request.name))
    check("the name", request.name);
  if (request.name.ends_with(":*"))
    warn("this is taken as one name, and not as a pattern", "add each further lock with --also");
  warn_of_empty_commands(request, context);
  if (request.once) check("the key of --once", *request.once);
  if (request.once) warn_of_slips_in_once(*request.once, request, context);
  if (request.key) check("the value of --key", *request.key);
  const Settings& settings = context.settings;
  for (const auto* file : {&settings.outcome_file, &settings.audit_file})
    if (base_name(file->value) == "-")
      warn(file->source() + " writes to a file named '-'", "for the standard output, write /dev/stdout");
    else if (file->value.ends_with('\r'))
      warn(file->source() + " ends with a carriage return", "save the script with Unix line ends");
  for (const std::string& name : request.also) {
    check("the name of --also", name);
    if (name.find(',') != std::string::npos || name.ends_with(":*"))
      warn("--also takes '" + name + "' as one name", "repeat --also for each lock");
  }
  if (!request.items.empty() &&
      (request.name.ends_with(':') || request.items.front().starts_with(request.name + ':')))
    warn("--one-of takes the lock '" + request.name + ':' + request.items.front() + "'",
         "klock itself puts the name and a colon before each item");
  if (const std::string item = item_like_a_range(request.items); !item.empty())
    warn("--one-of takes '" + item + "' as one item", "a range has only numbers, as in 0-3");
}

}  // namespace klock
