// SPDX-License-Identifier: MIT
#include "output/escape.hpp"

#include "util/text/unicode.hpp"

#include <array>
#include <cstdio>

namespace klock {
namespace {

// Whether `code` must be escaped: a control character, a line or paragraph separator, or an invisible
// character.
bool is_hidden(char32_t code) {
  const bool ends_line = code == 0x2028 || code == 0x2029;
  const bool annotates = code >= 0xfff9 && code <= 0xfffb;
  const bool picks_glyph = code >= 0xe0100 && code <= 0xe01ef;  // variation selectors that no emoji needs
  return picks_glyph || is_control(code) || is_invisible(code) || ends_line || annotates;
}

void append_byte(std::string& out, char byte) {
  constexpr std::string_view k_digits = "0123456789ABCDEF";
  const auto value = static_cast<unsigned char>(byte);
  out.append("\\x").append(1, k_digits[value >> 4]).append(1, k_digits[value & 15U]);
}

// Appends the first code point of `text` to `out`, escaped if necessary. Returns how many bytes of `text`
// were consumed.
std::size_t append_safe(std::string& out, std::string_view text) {
  const CodePoint point = decode_utf8(text);
  if (point.length == 0 || (point.length == 1 && is_hidden(point.value))) {
    append_byte(out, text.front());
    return 1;
  }
  if (is_hidden(point.value)) {
    std::array<char, 16> escaped{};
    std::snprintf(escaped.data(), escaped.size(), "\\u{%04X}", static_cast<unsigned>(point.value));
    out += escaped.data();
  } else {
    out += text.substr(0, point.length);
  }
  return point.length;
}

}  // namespace

std::string escape_text(std::string_view text, std::size_t limit) {
  std::string out;
  while (!text.empty()) {
    const std::size_t before = out.size();
    std::size_t taken = 1;
    if (text.front() == '\\')
      out += "\\\\";
    else
      taken = append_safe(out, text);
    if (out.size() > limit) {
      out.resize(before);
      return out += "...";
    }
    text.remove_prefix(taken);
  }
  return out;
}

std::string terminal_safe(std::string_view text) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) text.remove_prefix(append_safe(out, text));
  return out;
}

}  // namespace klock
