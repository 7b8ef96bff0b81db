// SPDX-License-Identifier: MIT
#include "config/values/value_forms.hpp"

#include "util/text/number.hpp"

#include <algorithm>
#include <cstdint>

namespace klock {
namespace {

bool is_letter_or_digit(char c) {
  return (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z');
}

bool has_only_letters_digits_and(std::string_view others, std::string_view text) {
  return std::all_of(text.begin(), text.end(), [=](char c) {
    return is_letter_or_digit(c) || others.find(c) != std::string_view::npos;
  });
}

// Whether `text` is free of spaces and control characters.
bool is_visible(std::string_view text) {
  return std::all_of(text.begin(), text.end(),
                     [](char c) { return static_cast<unsigned char>(c) > 0x20 && c != '\x7f'; });
}

}  // namespace

bool is_not_empty(std::string_view text) {
  return !text.empty();
}

bool is_exit_status(std::string_view text) {
  return to_number<std::uint8_t>(text).has_value();
}

bool is_group_name(std::string_view text) {
  return !text.empty() && text.size() <= 200 && is_visible(text);
}

bool is_key_prefix(std::string_view text) {
  return text.size() <= 100 && is_visible(text);
}

bool is_server_name(std::string_view text) {
  return !text.empty() && text.size() <= 255 && has_only_letters_digits_and(".-_:", text);
}

bool looks_like_signal(std::string_view text) {
  return !text.empty() && text.size() <= 16 && is_letter_or_digit(text.front()) &&
         has_only_letters_digits_and("+-", text);
}

}  // namespace klock
