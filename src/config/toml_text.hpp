// SPDX-License-Identifier: MIT
// Finds faults in a configuration file's text that the TOML parser misses or does not explain. Does no I/O.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace klock {

// The TOML parser recurses for each dot in a key, so too many dots would overflow the stack. No valid key of
// klock has a dot.
inline constexpr std::size_t k_most_dots = 256;

// Counts the dots outside strings and comments. Returns the number of the line at which the total exceeds
// k_most_dots, or 0 if it never does.
std::size_t line_of_too_many_dots(std::string_view text);

// The parser has rejected `text` in line `number`. Looks for a cause that an editor does not show, such as
// UTF-16 or a no-break space. Returns the cause and its remedy, or "" if there is no such cause.
std::string hidden_cause(std::string_view text, std::size_t number);

}  // namespace klock
