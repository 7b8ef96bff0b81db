// SPDX-License-Identifier: MIT
#include "cli/given.hpp"

#include "config/setting_table.hpp"
#include "config/values/duration.hpp"
#include "config/values/item_list.hpp"
#include "config/values/value_forms.hpp"
#include "output/message.hpp"
#include "util/text/number.hpp"

#include <algorithm>
#include <utility>

namespace klock {

Unexpected<Error> usage_error(std::string what) {
  return failure(ErrorKind::usage, std::move(what));
}

const GivenOption* find_given(const ParsedWords& words, std::string_view name, char letter) {
  const auto found =
      std::find_if(words.options.rbegin(), words.options.rend(), [=](const GivenOption& given) {
        return letter != 0 ? given.option->letter == letter : given.option->name == name;
      });
  return found == words.options.rend() ? nullptr : &*found;
}

bool is_given(const ParsedWords& words, std::string_view name) {
  return find_given(words, name) != nullptr;
}

std::optional<std::string> value_of(const ParsedWords& words, std::string_view name, char letter) {
  const GivenOption* const given = find_given(words, name, letter);
  return given ? std::optional<std::string>(given->value) : std::nullopt;
}

Result<std::optional<Duration>> duration_of(const ParsedWords& words, std::string_view name) {
  const auto text = value_of(words, name);
  if (!text) return std::nullopt;
  const auto duration = parse_duration(*text);
  if (duration) return duration;
  return usage_error("--" + std::string(name) + ": " + a_duration().refusal(*text));
}

Result<std::size_t> number_in_range(const std::string& option, const std::string& text, std::size_t least,
                                    std::size_t most) {
  if (const auto number = to_number<std::size_t>(text); number && *number >= least && *number <= most)
    return *number;
  return usage_error(option + ": '" + text + "' is not a number from " + std::to_string(least) + " to " +
                     std::to_string(most));
}

RawValues flags_of(const ParsedWords& words) {
  RawValues flags;
  for (const GivenOption& given : words.options) {
    const Option& option = *given.option;
    if (find_setting(option.name) != &option) continue;
    const auto& [setting, value] = option.stands_for;
    if (setting.empty())
      flags[std::string(option.name)] = {option.is_switch() ? "1" : given.value, Origin::flag,
                                         option.written(), given.written()};
    else if (!is_given(words, setting))
      flags[std::string(setting)] = {std::string(value), Origin::flag, option.written(), given.written()};
  }
  return flags;
}

Result<std::optional<std::string>> key_of(const ParsedWords& words) {
  std::optional<std::string> key = value_of(words, "key");
  if (key && key->empty()) return usage_error("--key is empty");
  return key;
}

Status check_nonblock(const ParsedWords& words) {
  const auto wait = value_of(words, "wait");
  if (!wait || !is_given(words, "nonblock")) return {};
  const std::optional<Duration> limit = parse_duration(*wait);  // load_settings() reports an invalid value
  if (!limit || *limit == Duration::zero()) return {};
  return usage_error(find_given(words, "nonblock")->written() + " and " +
                     find_given(words, "wait")->written() + " " + *wait + " contradict each other");
}

Status check_not_both(const ParsedWords& words, std::string_view one, std::string_view other) {
  if (!is_given(words, one) || !is_given(words, other)) return {};
  return usage_error(find_given(words, one)->written() + " and " + find_given(words, other)->written() +
                     " contradict each other");
}

Status add_job_options(const ParsedWords& words, RunRequest& request) {
  for (const std::string option : {"expect", "job", "output"})
    if (is_given(words, option) && request.command.empty() && !request.shell_command)
      return usage_error("--" + option + " needs a command, whose status tells of the success");
  request.ignore_pause = is_given(words, "ignore-pause");
  KLOCK_TRY(expect, duration_of(words, "expect"));
  request.expect = expect;
  request.output = value_of(words, "output");
  if (request.output == "") return usage_error("--output is empty");
  if (const auto typed = value_of(words, "job")) {
    const auto job = make_lock_name({}, *typed, {});
    if (!job) return failure(ErrorKind::usage, "--job: " + job.error().what, job.error().hint);
    request.job = job->name;
  }
  return {};
}

Status refuse_together(const ParsedWords& words, std::string_view one, std::string_view other,
                       std::string_view why) {
  if (!is_given(words, one) || !is_given(words, other)) return {};
  return usage_error(find_given(words, one)->written() + " does not go with " +
                     find_given(words, other)->written() + ": " + std::string(why));
}

Status add_items(const ParsedWords& words, LockRequest& request) {
  const auto list = value_of(words, "one-of");
  if (!list) return {};
  const auto is_list = [](const GivenOption& given) { return given.option->name == "one-of"; };
  if (std::ranges::count_if(words.options, is_list) > 1)
    return usage_error("--one-of takes all its items in one list, as in a,b,c");
  constexpr std::pair<const char*, const char*> k_refused[] = {
      {"key", "each item has a key of its own"},
      {"once", "each item would have its own mark; run it within 'klock run --once KEY OTHER'"},
      {"also", "locks must be taken in a fixed order, and the item is not known; nest the runs"},
      {"max-waiters", "the items have no common queue that could be counted"},
      {"latest", "the items have no common queue"},
      {"replace", "the items have no common queue"}};
  for (const auto& [other, why] : k_refused) KLOCK_CHECK(refuse_together(words, "one-of", other, why));
  KLOCK_TRY(items, parse_items(*list));
  request.items = std::move(items);
  return {};
}

Status add_mode(const ParsedWords& words, LockRequest& request) {
  KLOCK_CHECK(check_not_both(words, "exclusive", "shared"));
  KLOCK_CHECK(check_not_both(words, "exclusive", "slots"));
  KLOCK_CHECK(check_not_both(words, "shared", "slots"));
  if (is_given(words, "shared")) request.mode = Mode::shared;
  const auto slots = value_of(words, "slots");
  if (!slots) return {};
  KLOCK_TRY(count, number_in_range("--slots", *slots, 1, k_most_slots));
  request.mode = Mode::slots;
  request.slots = count;
  return {};
}

}  // namespace klock
