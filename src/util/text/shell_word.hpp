// SPDX-License-Identifier: MIT
// Quotes text for POSIX shells.
#pragma once

#include <string>
#include <string_view>

namespace klock {

// Quotes `text` as one shell word. Any byte but NUL is preserved.
inline std::string single_quoted(std::string_view text) {
  std::string quoted = "'";
  for (const char c : text) quoted += c == '\'' ? std::string("'\\''") : std::string(1, c);
  return quoted + "'";
}

// Quotes `text` unless it is a word of plainly harmless characters. For the commands that klock's messages
// suggest.
inline std::string shell_word(std::string_view text) {
  constexpr std::string_view k_plain =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+=.,:/@";
  const bool plain = !text.empty() && text.find_first_not_of(k_plain) == std::string_view::npos;
  return plain ? std::string(text) : single_quoted(text);
}

}  // namespace klock
