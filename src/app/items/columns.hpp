// SPDX-License-Identifier: MIT
// The columns of an item, for `klock each --colsep`. All functions are pure.
#pragma once

#include "util/result.hpp"

#include <span>
#include <string_view>
#include <vector>

namespace klock {

// At least one column, each without the white space around it. Empty columns stay. Precondition: `separator`
// is not empty.
std::vector<std::string_view> split_columns(std::string_view item, std::string_view separator);

// Errors: bad_input, if there are fewer than `least` columns, or if one seems to have the quotes of CSV.
Status check_columns(std::span<const std::string_view> columns, std::string_view separator,
                     std::size_t least);

// A row such as "https://host:80;ann@x.org" looks like a URL with a password, which is no part of an item's
// identity. Errors: bad_input, if one of `items` would lose a separator in that way.
Status check_identities(std::span<const std::string_view> items, std::string_view separator);

}  // namespace klock
