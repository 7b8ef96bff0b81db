// SPDX-License-Identifier: MIT
#include "app/items/columns.hpp"

#include "app/items/item_name.hpp"

#include <algorithm>
#include <string>

namespace klock {
namespace {

constexpr char k_tabs_hint[] = R"(convert the list to tabs, and use --colsep '\t')";

}  // namespace

std::vector<std::string_view> split_columns(std::string_view item, std::string_view separator) {
  constexpr std::string_view k_white_space = " \t\n\v\f\r";
  std::vector<std::string_view> columns;
  for (std::size_t at = 0; at <= item.size();) {
    std::string_view column = item.substr(at, item.find(separator, at) - at);
    at += column.size() + separator.size();
    column.remove_prefix(std::min(column.find_first_not_of(k_white_space), column.size()));
    columns.push_back(column.substr(0, column.find_last_not_of(k_white_space) + 1));
  }
  return columns;
}

Status check_columns(std::span<const std::string_view> columns, std::string_view separator,
                     std::size_t least) {
  const auto quoted =
      std::ranges::find_if(columns, [](std::string_view one) { return one.starts_with('"'); });
  if ((separator == "," || separator == ";") && quoted != columns.end())
    return failure(ErrorKind::bad_input,
                   "column " + std::to_string(quoted - columns.begin() + 1) +
                       " begins with a double quote, and klock does not read the quoting of CSV",
                   k_tabs_hint);
  if (columns.size() >= least) return {};
  return failure(ErrorKind::bad_input,
                 "the command needs column " + std::to_string(least) + ", but the item has only " +
                     std::to_string(columns.size()),
                 "check the list and --colsep");
}

Status check_identities(std::span<const std::string_view> items, std::string_view separator) {
  for (const std::string_view item : items)
    if (item.find("://") != item.npos && split_columns(identity_of(item, false), separator).size() !=
                                             split_columns(bare_item(item, false), separator).size())
      return failure(ErrorKind::bad_input,
                     "'" + shown_item(item) +
                         "' looks like one URL with a password, so klock could take other rows for it",
                     k_tabs_hint);
  return {};
}

}  // namespace klock
