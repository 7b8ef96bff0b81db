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

constexpr bool is_ascii_letter_or_digit(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

// Encodes each byte of `text` that `is_plain` rejects.
template <class Test>
std::string percent_encode(std::string_view text, Test is_plain) {
  std::string encoded;
  encoded.reserve(text.size() + text.size() / 2);
  for (;;) {
    std::size_t plain = 0;
    while (plain < text.size() && is_plain(text[plain])) ++plain;
    encoded += text.substr(0, plain);
    if (plain == text.size()) return encoded;
    encoded += percent_escape(text[plain]);
    text.remove_prefix(plain + 1);
  }
}

// Encodes all but ASCII letters, digits and the bytes of `also_plain`.
inline std::string percent_encode_except(std::string_view text, std::string_view also_plain) {
  return percent_encode(
      text, [=](char c) { return is_ascii_letter_or_digit(c) || also_plain.find(c) != also_plain.npos; });
}

// Decodes `text`: both "%2F" and "%2f" become "/". Returns nullopt if a % is not followed by two hexadecimal
// digits.
inline std::optional<std::string> percent_decode(std::string_view text) {
  std::string decoded;
  for (std::size_t at = text.find('%'); at != text.npos; at = text.find('%')) {
    unsigned char byte = 0;
    const char* const digits = text.data() + at + 1;
    if (at + 2 >= text.size() || std::from_chars(digits, digits + 2, byte, 16).ptr != digits + 2)
      return std::nullopt;
    decoded.append(text.substr(0, at)) += static_cast<char>(byte);
    text.remove_prefix(at + 3);
  }
  decoded += text;
  return decoded;
}

}  // namespace klock
