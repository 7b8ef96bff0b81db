// SPDX-License-Identifier: MIT
#include "config/values/stray_character.hpp"

#include "util/text/unicode.hpp"

#include <algorithm>
#include <cctype>
#include <cstdio>

namespace klock {
namespace {

bool is_typographic_quote(char32_t code) {
  return (code >= 0x2018 && code <= 0x201f) || code == 0xab || code == 0xbb || code == 0xb4;
}

bool is_typographic_dash(char32_t code) {
  return (code >= 0x2010 && code <= 0x2015) || code == 0x2212;
}

// For example "a no-break space (U+00A0)". "" unless the character is invisible, or looks like one of ASCII.
std::string describe_look_alike(char32_t code) {
  if (code < 0x80) return {};
  const char* kind = nullptr;
  if (code == 0xa0 || code == 0x202f)
    kind = "a no-break space";
  else if (code == 0xfeff)
    kind = "a byte order mark";
  else if (is_separator(code))
    kind = "an unusual space";
  else if (is_invisible(code))
    kind = "an invisible character";
  else if (is_typographic_quote(code))
    kind = "a typographic quote";
  else if (is_typographic_dash(code))
    kind = "a typographic dash";
  else
    return {};
  char number[16];
  std::snprintf(number, sizeof number, " (U+%04X)", static_cast<unsigned>(code));
  return std::string(kind) + number;
}

std::string describe_at_an_end(char32_t code) {
  if (code == ' ') return "a space";
  if (code == '\t') return "a tab";
  if (code == '\r') return "a carriage return (CR)";
  if (code == '\n') return "a line break";
  if (code == '"' || code == '\'' || code == '`') return "a quote";
  return describe_look_alike(code);
}

}  // namespace

std::string stray_character(std::string_view text) {
  std::string within;
  bool is_otherwise_ascii = true;  // in other writing systems, joiners and special spaces are normal
  for (std::string_view rest = text; !rest.empty();) {
    const CodePoint point = decode_utf8(rest);
    const bool is_first = rest.size() == text.size();
    rest.remove_prefix(std::max<std::size_t>(point.length, 1));
    if (const std::string kind = is_first || rest.empty() ? describe_at_an_end(point.value) : "";
        !kind.empty())
      return (is_first ? "begins with " : "ends with ") + kind;
    if (point.value < 0x80) continue;
    const std::string kind = describe_look_alike(point.value);
    is_otherwise_ascii &= !kind.empty();
    if (is_separator(point.value) || is_invisible(point.value)) within = "contains " + kind;
  }
  return is_otherwise_ascii ? within : std::string();
}

bool is_in_quotes(std::string_view text) {
  const auto is_quote = [](std::string_view at) {
    const char32_t code = decode_utf8(at).value;
    return code == '"' || code == '\'' || is_typographic_quote(code);
  };
  if (text.empty()) return false;
  const std::size_t last = first_bytes(text, text.size() - 1).size();
  return last > 0 && is_quote(text) && is_quote(text.substr(last));
}

bool has_typographic_dash(std::string_view text) {
  while (!text.empty() && !is_typographic_dash(decode_utf8(text).value)) text.remove_prefix(1);
  return !text.empty();
}

std::string_view without_byte_order_mark(std::string_view text) {
  constexpr std::string_view k_mark = "\xef\xbb\xbf";
  return text.substr(text.starts_with(k_mark) ? k_mark.size() : 0);
}

bool is_utf16(std::string_view text) {
  return text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff") ||
         (text.size() >= 4 && (text[0] == '\0') != (text[1] == '\0') &&
          (text[2] == '\0') != (text[3] == '\0'));
}

bool has_unexpanded_variable(std::string_view text) {
  const std::size_t dollar = text.find('$');
  const char next = dollar != text.npos && dollar + 1 < text.size() ? text[dollar + 1] : ' ';
  // A dollar within a word may be part of a name, as in that of Java's Outer$inner.
  const bool begins_word =
      next != ' ' && (dollar == 0 || std::isalnum(static_cast<unsigned char>(text[dollar - 1])) == 0);
  const bool is_argument = dollar + 2 == text.size() && next >= '1' && next <= '9';
  return (begins_word && ((next >= 'a' && next <= 'z') || is_argument)) || next == '{' || next == '(' ||
         (next >= 'A' && next <= 'Z') || text.find("{{") != text.npos || std::ranges::count(text, '`') >= 2;
}

}  // namespace klock
