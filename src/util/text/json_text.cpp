// SPDX-License-Identifier: MIT
#include "util/text/json_text.hpp"

#include "util/text/unicode.hpp"

#include <algorithm>
#include <utility>

namespace klock {
namespace {

// The number of leading characters that are ASCII and need no escape in JSON.
std::size_t plain_length(std::string_view text) {
  std::size_t length = 0;
  while (length < text.size()) {
    const auto byte = static_cast<unsigned char>(text[length]);
    if (byte < 0x20 || byte >= 0x80 || byte == '"' || byte == '\\') break;
    ++length;
  }
  return length;
}

std::string escape_unit(char32_t unit) {
  std::string text = "\\u";
  for (int shift = 12; shift >= 0; shift -= 4) text += "0123456789abcdef"[(unit >> shift) & 15];
  return text;
}

// Appends at most `limit` bytes to `text`. Returns whether all of `value` has fitted.
bool append_escaped(std::string& text, std::string_view value, std::size_t limit) {
  const std::size_t end = text.size() + limit;
  for (;;) {
    const std::size_t plain = std::min(plain_length(value), end - text.size());
    text += value.substr(0, plain);
    value.remove_prefix(plain);
    if (value.empty()) return true;
    const std::size_t length = decode_utf8(value).length;
    std::string piece(value.substr(0, length));
    const auto byte = static_cast<unsigned char>(value.front());
    if (length == 0)
      piece = "\xEF\xBF\xBD";
    else if (byte < 0x20)
      piece = escape_unit(byte);
    else if (byte == '"' || byte == '\\')
      piece.insert(0, 1, '\\');
    if (text.size() + piece.size() > end) return false;
    text += piece;
    value.remove_prefix(length == 0 ? 1 : length);
  }
}

}  // namespace

void JsonText::start(std::string_view member) {
  if (text_.size() > 1) text_ += ',';
  text_ += '"';
  text_ += member;
  text_ += "\":";
}

void JsonText::add(std::string_view member, std::string_view value, std::size_t limit) {
  constexpr std::string_view k_dots = "...";
  start(member);
  text_ += '"';
  const std::size_t begin = text_.size();
  if (!append_escaped(text_, value, limit) && limit >= k_dots.size()) {
    text_.resize(begin);
    append_escaped(text_, value, limit - k_dots.size());
    text_ += k_dots;
  }
  text_ += '"';
}

void JsonText::add(std::string_view member, std::int64_t value) {
  start(member);
  text_ += std::to_string(value);
}

void JsonText::add_unsigned(std::string_view member, std::uint64_t value) {
  start(member);
  text_ += std::to_string(value);
}

void JsonText::add_flag(std::string_view member, bool value) {
  start(member);
  text_ += value ? "true" : "false";
}

std::string JsonText::take() {
  text_ += '}';
  return std::exchange(text_, "{");
}

std::string in_ascii(std::string_view json) {
  std::string text;
  for (;;) {
    const auto is_other = [](char byte) { return static_cast<unsigned char>(byte) >= 0x7f; };
    const auto plain =
        static_cast<std::size_t>(std::find_if(json.begin(), json.end(), is_other) - json.begin());
    text += json.substr(0, plain);
    if (plain == json.size()) return text;
    const auto [code, length] = decode_utf8(json.substr(plain));
    if (code > 0xffff) text += escape_unit(0xd800 + ((code - 0x10000) >> 10));
    text += escape_unit(code > 0xffff ? 0xdc00 + (code & 0x3ff) : code);
    json.remove_prefix(plain + std::max<std::size_t>(length, 1));
  }
}

}  // namespace klock
