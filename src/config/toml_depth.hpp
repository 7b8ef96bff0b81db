// SPDX-License-Identifier: MIT
// Finds a configuration file whose keys are nested so deeply that the TOML parser would crash. Does no I/O.
#pragma once

#include <cstddef>
#include <string_view>

namespace klock {

// The TOML parser recurses for each dot in a key, so too many dots would overflow the stack. No valid key of
// klock has a dot.
inline constexpr std::size_t k_most_dots = 256;

// Counts the dots outside strings and comments. Returns the number of the line at which the total exceeds
// k_most_dots, or 0 if it never does.
std::size_t line_of_too_many_dots(std::string_view text);

}  // namespace klock
