// SPDX-License-Identifier: MIT
// Finds the characters that get into a value by accident: through a word processor, a web page, or a file of
// variables that is not read by a shell. Does no I/O, and its descriptions quote nothing else from the text.
#pragma once

#include <string>
#include <string_view>

namespace klock {

// Describes a character in `text` that is almost surely an accident: "ends with a space", "begins with a
// quote", "contains an invisible character (U+200B)". Returns "" if there is no such character.
std::string stray_character(std::string_view text);

// Whether `text` has something that a shell, Kubernetes or a template should have replaced: $NAME, $name,
// ${name}, $(name), `command` or {{name}}.
bool has_unexpanded_variable(std::string_view text);

// Whether `text` begins and ends with a quote, straight or typographic.
bool is_in_quotes(std::string_view text);

bool has_typographic_dash(std::string_view text);

// Leaves out the byte order mark of UTF-8, if `text` begins with it.
std::string_view without_byte_order_mark(std::string_view text);

// Guesses whether `text`, the start of a file, is UTF-16: from a byte order mark, or from NULs in its first
// four bytes.
bool is_utf16(std::string_view text);

}  // namespace klock
