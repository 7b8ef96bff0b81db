// SPDX-License-Identifier: MIT
// Reads the list of --one-of.
#pragma once

#include "util/result.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace klock {

inline constexpr std::size_t k_most_items = 256;

// Splits `list` at its commas, and expands each range such as "0-3". A range whose first number has leading
// zeros keeps that width. Gives 1 to k_most_items items. Errors: usage.
Result<std::vector<std::string>> parse_items(std::string_view list);

}  // namespace klock
