// SPDX-License-Identifier: MIT
#include "config/values/item_list.hpp"

#include "config/values/stray_character.hpp"
#include "util/text/number.hpp"
#include "util/text/split.hpp"

#include <algorithm>
#include <cstdint>

namespace klock {
namespace {

Unexpected<Error> bad_list(const std::string& what) {
  return failure(ErrorKind::usage, "--one-of: " + what);
}

bool is_all_digits(std::string_view text) {
  return !text.empty() && text.find_first_not_of("0123456789") == std::string_view::npos;
}

bool is_range(std::string_view word, std::string_view separator) {
  const std::size_t at = word.find(separator);
  return at != std::string_view::npos && is_all_digits(word.substr(0, at)) &&
         is_all_digits(word.substr(at + separator.size()));
}

// Whether `word` is like gpu0-3 or gpu0-gpu3. The numbers of ec2-1 do not ascend, so that is a name.
bool is_range_with_stem(std::string_view word) {
  const std::size_t dash = word.rfind('-');
  const std::string_view first = word.substr(0, dash);
  const std::string_view stem = first.substr(0, first.find_last_not_of("0123456789") + 1);
  if (dash == std::string_view::npos || stem == first) return false;
  std::string_view last = word.substr(dash + 1);
  if (last.starts_with(stem)) last.remove_prefix(stem.size());
  return is_all_digits(last) &&
         leading_number<std::uint64_t>(first.substr(stem.size())) < leading_number<std::uint64_t>(last);
}

// Whether `word` is a range in another notation, or half of one: a-d, 0-, 0~3, 0-3/2.
bool is_other_range(std::string_view word) {
  const std::size_t end = std::min(word.find_first_not_of("0123456789"), word.size());
  const bool begins_like_one =
      end > 0 && end < word.size() &&
      (word[end] == '-' || word[end] == '~' || static_cast<unsigned char>(word[end]) >= 0x80);
  return begins_like_one || (word.size() == 3 && word[1] == '-');
}

// Stops at one item more than a list may have.
Status add_range(const std::string& word, std::vector<std::string>& items) {
  const std::size_t dash = word.find('-');
  const auto first = to_number<std::uint32_t>(word.substr(0, dash));
  const auto last = to_number<std::uint32_t>(word.substr(dash + 1));
  if (!first || !last) return bad_list("the numbers of the range '" + word + "' are too large");
  if (*first > *last) return bad_list("the range '" + word + "' ends before it begins");
  for (std::uint64_t number = *first; number <= *last && items.size() <= k_most_items; ++number) {
    const std::string digits = std::to_string(number);
    items.push_back(std::string(dash - std::min(dash, digits.size()), '0') + digits);
  }
  return {};
}

}  // namespace

Result<std::vector<std::string>> parse_items(std::string_view list) {
  if (list.empty()) return bad_list("the list is empty; is a shell variable unset?");
  if (list.starts_with(',') || list.ends_with(',') || list.find(",,") != std::string_view::npos)
    return bad_list("'" + std::string(list) + "' has an empty item; write a,b,c without spaces");
  if (list.find_first_of(" \t\n") != std::string_view::npos)
    return bad_list("put commas between the items, and no spaces, as in a,b,c");
  if (list.find_first_of(";'\"[]") != std::string_view::npos || has_typographic_dash(list) ||
      is_in_quotes(list))
    return bad_list("'" + std::string(list) +
                    "' has quotes, brackets, a semicolon or a long dash; write a,b,c or 0-3");
  if (has_unexpanded_variable(list))
    return bad_list("'" + std::string(list) + "' contains a variable that was not expanded");
  if (list.find('|') != std::string_view::npos || list.find("\uff0c") != std::string_view::npos)
    return bad_list("put plain commas between the items, as in a,b,c");
  if (is_range(list, ":")) return bad_list("write a range as 0-3, not as '" + std::string(list) + "'");
  if (list.find(',') == std::string_view::npos && !is_range(list, "-") &&
      (is_range_with_stem(list) || is_other_range(list)))
    return bad_list("'" + std::string(list) + "' would be one item; a range has only numbers, as in 0-3");
  std::vector<std::string> items;
  for (const std::string& word : split_at(list, ',')) {
    if (word.find("..") != word.npos) return bad_list("write a range as 0-3, not as '" + word + "'");
    if (is_range(word, "-"))
      KLOCK_CHECK(add_range(word, items));
    else
      items.push_back(word);
  }
  if (items.size() > k_most_items)
    return bad_list("a list has at most " + std::to_string(k_most_items) + " items");
  return items;
}

}  // namespace klock
