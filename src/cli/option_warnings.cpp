// SPDX-License-Identifier: MIT
#include "cli/option_warnings.hpp"

#include "cli/given.hpp"
#include "config/values/duration.hpp"
#include "config/values/stray_character.hpp"
#include "output/message.hpp"
#include "util/text/number.hpp"

#include <fnmatch.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <utility>

namespace klock {
namespace {

void warn(const std::string& what) {
  Messenger(0).tell("warning: " + what);
}

// The last value wins, as with any option, but here the user probably expects all to count.
void warn_of_repeated_options(const ParsedWords& words) {
  for (const GivenOption* last :
       {find_given(words, "once"), find_given(words, "unless"), find_given(words, "key"),
        find_given(words, "config"), find_given(words, {}, 'c')}) {
    const auto is_dropped = [&](const GivenOption& given) {
      return given.option->name == last->option->name && given.option->letter == last->option->letter &&
             given.value != last->value;
    };
    if (last != nullptr && std::ranges::any_of(words.options, is_dropped))
      warn(last->written() + " is given more than once; only its last value counts");
  }
}

// The unit of a duration may have become an operand, as in `list --older-than 6 hours` or `-w 1h 30m`.
void warn_of_stray_unit(const ParsedWords& words) {
  for (const GivenOption& given : words.options) {
    if (given.option->value.noun != "duration") continue;
    for (const std::string& word : words.operands) {
      // "day" and "h" are likely names, unless they follow a 1 or the command line has another stray word.
      const bool is_unit = has_item("sec, min, hr", word) || (word.size() > 1 && word.ends_with('s')) ||
                           (word.size() > 1 && given.value == "1") || words.has_word_before_double_dash();
      const std::string both = given.value + " " + word;
      const bool continues =
          parse_duration(word) ? std::isalpha(static_cast<unsigned char>(word.back())) != 0 : is_unit;
      if (continues && parse_duration(both))
        return warn("'" + word + "' was taken as a name, and not as part of the duration; write " +
                    given.written() + " '" + both + "'");
    }
  }
}

// After an empty variable without quotes, an option takes the next option as its value.
void warn_of_swallowed_option(const ParsedWords& words) {
  constexpr std::string_view k_texts =
      "also, once, key, one-of, group, message, reason, outcome-file, audit-file";
  for (const GivenOption& given : words.options)
    if (looks_like_an_option(given.value) && given.value.find(' ') == std::string::npos &&
        has_item(k_texts, given.option->name))
      warn("the value of " + given.written() + " is '" + given.value +
           "', which looks like an option; is a variable empty?");
}

// Only a marker is likely to be kept for months. load_settings() warns of the values from other sources.
void warn_of_months(const ParsedWords& words) {
  for (const GivenOption& given : words.options)
    if (given.option->value.noun == "duration" && given.option->name != "once-ttl" &&
        ends_with_iso_months(given.value))
      warn(given.written() + " " + given.value + " is taken as months; minutes need a T, as in PT5M");
}

void warn_of_times(const ParsedWords& words) {
  for (const GivenOption& given : words.options)
    if (given.option->value.noun == "duration" &&
        (fnmatch("0[0-9][0-5][0-9]", given.value.c_str(), 0) == 0 ||
         fnmatch("20[2-9][0-9][01][0-9][0-3][0-9]", given.value.c_str(), 0) == 0))
      warn(given.written() + " " + given.value +
           " is taken as seconds, and not as a time or a date; give a length such as 6h");
}

void warn_of_count(const ParsedWords& words) {
  const std::string list = value_of(words, "one-of").value_or("");
  if (to_number<unsigned>(list).value_or(0) > 1)
    warn("--one-of takes '" + list + "' as one item, and not as a count; write 1-" + list + " or " + list +
         "-" + list);
}

// These options say which lock is meant, and so have no variable. config/misplaced_settings.cpp does the same
// for settings. Inside a hold such a variable is probably the script's own, and was meant for the outer line.
void warn_of_unread_variables(const ParsedWords& words) {
  constexpr std::pair<const char*, const char*> k_unread[] = {
      {"KLOCK_KEY", "key"},      {"KLOCK_SHARED", "shared"}, {"KLOCK_SLOTS", "slots"},
      {"KLOCK_ALSO", "also"},    {"KLOCK_ONE_OF", "one-of"}, {"KLOCK_ONCE", "once"},
      {"KLOCK_UNLESS", "unless"}};
  if (words.syntax->command != "run" || std::getenv("KLOCK_HELD") != nullptr) return;
  for (const auto& [variable, option] : k_unread) {
    const char* const value = std::getenv(variable);
    if (value != nullptr && *value != '\0' && !has_item("0, false, no", value) && !is_given(words, option))
      warn(std::string("klock does not read the variable '") + variable + "'; use --" + option);
  }
}

}  // namespace

void warn_of_options(const ParsedWords& words) {
  if (is_given(words, "quiet")) return;
  warn_of_repeated_options(words);
  warn_of_stray_unit(words);
  warn_of_swallowed_option(words);
  warn_of_months(words);
  warn_of_times(words);
  warn_of_count(words);
  warn_of_unread_variables(words);
}

}  // namespace klock
