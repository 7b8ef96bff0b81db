// SPDX-License-Identifier: MIT
// Checks of a configuration file's text that the TOML parser does not make, or does not explain. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace klock {

// No key of klock has a dot, and the parser recurses for each one.
inline constexpr std::size_t k_most_dots = 256;

// The number of the line in which the dots outside strings and comments exceed k_most_dots. 0: none.
std::size_t line_of_too_many_dots(std::string_view text);

// For `text` that the parser has rejected in line `number`: a cause that an editor hides, and what to do.
// Empty: none.
std::string hidden_cause(std::string_view text, std::size_t number);

}  // namespace klock
