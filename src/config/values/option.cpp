// SPDX-License-Identifier: MIT
#include "config/values/option.hpp"

#include "config/values/stray_character.hpp"
#include "util/text/join.hpp"
#include "util/text/unicode.hpp"

#include <algorithm>

namespace klock {

std::vector<std::string_view> items_of(std::string_view list) {
  constexpr std::string_view k_between = ", ";
  std::vector<std::string_view> items;
  for (std::size_t start = 0; start < list.size(); start += items.back().size() + k_between.size())
    items.push_back(list.substr(start, list.find(k_between, start) - start));
  return items;
}

bool has_item(std::string_view list, std::string_view item) {
  const std::vector<std::string_view> items = items_of(list);
  return std::find(items.begin(), items.end(), item) != items.end();
}

std::string filled(std::string_view text, std::string_view part) {
  std::string whole(text);
  if (const std::size_t gap = text.find("{}"); gap != std::string_view::npos) whole.replace(gap, 2, part);
  return whole;
}

std::string excerpt(std::string_view text) {
  constexpr std::size_t k_longest_shown = 200;
  return std::string(first_bytes(text, k_longest_shown)) + (text.size() > k_longest_shown ? "..." : "");
}

std::string ValueForm::placeholder() const {
  return name.empty() ? join(items_of(choices), "|") : std::string(name);
}

std::string ValueForm::refusal(std::string_view text) const {
  const std::string start = "'" + excerpt(text) + "' is not ";
  const std::string stray = stray_character(text);
  const std::string end = stray.empty() ? "" : ": it " + stray;
  if (!expected.empty() || choices.empty()) return start + std::string(expected) + end;
  std::vector<std::string_view> others = items_of(choices);
  const std::string last(others.back());
  others.pop_back();
  return start + "'" + join(others, "', '") + "' or '" + last + "'" + end;
}

std::string Option::written() const {
  return name.empty() ? std::string{'-', letter} : "--" + std::string(name);
}

std::string Option::help(const OptionUse& use) const {
  return filled(use.help, preset);
}

}  // namespace klock
