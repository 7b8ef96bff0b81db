// SPDX-License-Identifier: MIT
// Parses decimal numbers in text, without exceptions.
#pragma once

#include <charconv>
#include <optional>
#include <string_view>

namespace klock {

// Parses the whole of `text` as a decimal number. Returns nullopt if the text is anything else, or the number
// does not fit.
template <class Number>
std::optional<Number> to_number(std::string_view text) {
  Number value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  return value;
}

// The decimal number that `text` begins with; 0 if there is none, or it does not fit.
template <class Number>
Number leading_number(std::string_view text) {
  Number value = 0;
  std::from_chars(text.data(), text.data() + text.size(), value);
  return value;
}

// The number directly after the last `separator` in `text`; 0 if the separator or the number is missing.
template <class Number>
Number number_after(std::string_view text, std::string_view separator) {
  const std::size_t at = text.rfind(separator);
  return at == text.npos ? 0 : leading_number<Number>(text.substr(at + separator.size()));
}

}  // namespace klock
