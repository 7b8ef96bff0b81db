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

}  // namespace klock
