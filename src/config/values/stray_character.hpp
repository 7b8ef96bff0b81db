// SPDX-License-Identifier: MIT
// Finds the characters that get into a value by accident: through a word processor, a web page, or a file of
// variables that is not read by a shell. Pure. No answer shows any other part of the text.
#pragma once

#include <cctype>
#include <string>
#include <string_view>

namespace klock {

// "a no-break space (U+00A0)", "a typographic quote (U+201C)" and the like for a character that is invisible,
// or easily taken for one of ASCII. Empty for any other, and for all of ASCII.
std::string describe_look_alike(char32_t code);

// "ends with a space", "begins with a quote", "contains an invisible character (U+200B)". Empty: nothing in
// `text` is almost surely an accident.
std::string stray_character(std::string_view text);

// Like stray_character(), and also finds what a shell would have removed or replaced, while cron and
// `docker --env-file` pass it on: a comment, a variable, or an option in the place of an empty variable.
std::string accident_in(std::string_view text);

// Whether `text` begins and ends with a quote, straight or typographic.
bool is_in_quotes(std::string_view text);

// Whether `text`, the start of a file, is UTF-16.
bool is_utf16(std::string_view text);

// What an option gets for its value when the shell variable behind it is empty: "-n", "--ttl".
inline bool looks_like_an_option(std::string_view value) {
  const std::size_t name = value.find_first_not_of('-');
  return (name == 1 || name == 2) && std::isalpha(static_cast<unsigned char>(value[name])) != 0;
}

}  // namespace klock
