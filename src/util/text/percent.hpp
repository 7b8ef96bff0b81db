// SPDX-License-Identifier: MIT
// Percent-encoding, as in URLs and in the names of lock files.
#pragma once

#include <charconv>
#include <optional>
#include <string>
#include <string_view>

namespace klock {

// Encodes one byte: '/' becomes "%2F". The digits must stay upper case, because the names of lock files
// contain them.
inline std::string percent_escape(char c) {
  constexpr std::string_view k_digits = "0123456789ABCDEF";
  const auto byte = static_cast<unsigned char>(c);
  return {'%', k_digits[byte / 16], k_digits[byte % 16]};
}

// Decodes `text`: both "%2F" and "%2f" become "/". Returns nullopt if a % is not followed by two hexadecimal
// digits.
inline std::optional<std::string> percent_decode(std::string_view text) {
  std::string decoded;
  for (std::size_t i = 0; i < text.size(); ++i) {
    auto byte = static_cast<unsigned char>(text[i]);
    if (byte == '%') {
      if (i + 2 >= text.size()) return std::nullopt;
      const char* const digits = &text[i + 1];
      if (std::from_chars(digits, digits + 2, byte, 16).ptr != digits + 2) return std::nullopt;
      i += 2;
    }
    decoded += static_cast<char>(byte);
  }
  return decoded;
}

}  // namespace klock
