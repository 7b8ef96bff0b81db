// SPDX-License-Identifier: MIT
#include "util/text/unicode.hpp"

#include <utf8proc.h>

#include <algorithm>
#include <cstdlib>
#include <exception>
#include <memory>
#include <utility>

namespace klock {
namespace {

constexpr char32_t k_first_with_properties = 0x80;
constexpr char32_t k_first_not_narrow = 0x300;

const utf8proc_property_t& properties_of(char32_t code) {
  return *utf8proc_get_property(static_cast<utf8proc_int32_t>(code));
}

bool is_variation_selector(char32_t code) {
  return (code >= 0xfe00 && code <= 0xfe0f) || (code >= 0xe0100 && code <= 0xe01ef) ||
         (code >= 0x180b && code <= 0x180f && code != 0x180e);
}

// Unicode reserves these ranges for invisible characters. libutf8proc knows only the assigned ones.
bool is_kept_for_invisible(char32_t code) {
  return code == 0x2065 || (code >= 0xfff0 && code <= 0xfff8) || (code >= 0xe0000 && code <= 0xe0fff);
}

// Unicode reserves this range for Chinese characters, which are wide even if libutf8proc does not know them
// yet.
bool is_kept_for_wide(char32_t code) {
  return code >= 0x20000 && code <= 0x3fffd;
}

bool continues_character(char byte) {
  return (static_cast<unsigned char>(byte) & 0xc0) == 0x80;
}

bool is_mark(char32_t code) {
  const auto category = properties_of(code).category;
  return category == UTF8PROC_CATEGORY_MN || category == UTF8PROC_CATEGORY_MC ||
         category == UTF8PROC_CATEGORY_ME;
}

// NFC of valid UTF-8.
std::string composed(const std::string& text) {
  utf8proc_uint8_t* bytes = nullptr;
  const utf8proc_ssize_t size = utf8proc_map(
      reinterpret_cast<const utf8proc_uint8_t*>(text.data()), static_cast<utf8proc_ssize_t>(text.size()),
      &bytes, static_cast<utf8proc_option_t>(UTF8PROC_STABLE | UTF8PROC_COMPOSE));
  const std::unique_ptr<void, void (*)(void*)> owner(bytes, std::free);
  if (size < 0) std::terminate();  // there is no memory
  return {reinterpret_cast<const char*>(bytes), static_cast<std::size_t>(size)};
}

}  // namespace

CodePoint decode_utf8(std::string_view text) {
  utf8proc_int32_t code = 0;
  const utf8proc_ssize_t length =
      utf8proc_iterate(reinterpret_cast<const utf8proc_uint8_t*>(text.data()), std::ssize(text), &code);
  return length > 0 ? CodePoint{static_cast<char32_t>(code), static_cast<std::size_t>(length)} : CodePoint{};
}

bool is_cut_off(std::string_view text) {
  return std::ssize(text) < utf8proc_utf8class[static_cast<unsigned char>(text[0])] &&
         std::all_of(text.begin() + 1, text.end(), continues_character);
}

bool is_control(char32_t code) {
  return code < 0x20 || (code >= 0x7f && code <= 0x9f);
}

bool is_separator(char32_t code) {
  if (code < k_first_with_properties) return code == ' ';
  const auto category = properties_of(code).category;
  return category == UTF8PROC_CATEGORY_ZS || category == UTF8PROC_CATEGORY_ZL ||
         category == UTF8PROC_CATEGORY_ZP;
}

bool is_invisible(char32_t code) {
  if (code < k_first_with_properties || is_variation_selector(code)) return false;
  return properties_of(code).ignorable != 0 || is_kept_for_invisible(code);
}

std::string normal_spelling(std::string_view text) {
  const auto is_ascii = [](char byte) { return static_cast<unsigned char>(byte) < 0x80; };
  if (std::all_of(text.begin(), text.end(), is_ascii)) return std::string(text);
  // This Korean vowel composes with nothing, but libutf8proc 2.8 swallows it after a syllable.
  constexpr char32_t k_swallowed = 0x11a7;
  // Sorting the combining marks of a letter takes quadratic time, so their number is limited. No lock name is
  // long enough to reach the limit.
  constexpr std::size_t k_most_marks = 256;
  const std::string_view whole = text;
  std::size_t marks = 0;
  std::string done;
  std::string to_compose;
  // An invisible character that follows an invalid byte is kept. Dropping it might join two invalid bytes
  // into a valid character.
  bool after_stray_byte = false;
  while (!text.empty()) {
    const CodePoint point = decode_utf8(text);
    const std::string_view bytes = text.substr(0, std::max<std::size_t>(point.length, 1));
    if (!is_invisible(point.value)) marks = is_mark(point.value) ? marks + 1 : 0;
    if (marks > k_most_marks) return std::string(whole);
    if (point.length == 0 || point.value == k_swallowed)
      done.append(composed(std::exchange(to_compose, {}))).append(bytes);
    else if (after_stray_byte || !is_invisible(point.value))
      to_compose += bytes;
    after_stray_byte = point.length == 0;
    text.remove_prefix(bytes.size());
  }
  return done + composed(to_compose);
}

std::size_t columns_of(char32_t code) {
  if (code < k_first_not_narrow) return 1;
  const utf8proc_property_t& properties = properties_of(code);
  switch (properties.category) {
    case UTF8PROC_CATEGORY_CN:
      return is_kept_for_wide(code) ? 2 : 1;
    case UTF8PROC_CATEGORY_MC:  // vowel signs and the like take a column of their own
    case UTF8PROC_CATEGORY_CF:  // visible format characters take a column too
      return 1;
    default:
      // In a Korean syllable that is written in parts, the vowel and the last consonant take no column of
      // their own.
      if (properties.boundclass == UTF8PROC_BOUNDCLASS_V || properties.boundclass == UTF8PROC_BOUNDCLASS_T)
        return 0;
      return properties.charwidth;
  }
}

std::string shortened(std::string_view text, std::size_t limit) {
  constexpr std::string_view k_cut = "...";
  if (text.size() <= limit) return std::string(text);
  return std::string(first_bytes(text, limit - k_cut.size())).append(k_cut);
}

std::string_view first_bytes(std::string_view text, std::size_t limit) {
  if (text.size() <= limit) return text;
  std::size_t end = limit;
  while (end > 0 && limit - end < 3 && continues_character(text[end])) --end;
  // If no character begins within three bytes of the limit, the text is not UTF-8, and is cut at the limit.
  return text.substr(0, continues_character(text[end]) ? limit : end);
}

}  // namespace klock
