// SPDX-License-Identifier: MIT
// Decodes, normalises, measures and shortens text that is meant to be UTF-8, but may be invalid. The work
// is done by libutf8proc.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace klock {

struct CodePoint {
  char32_t value = 0;
  std::size_t length = 0;  // bytes; 0: the text does not start with a valid sequence
};

// The first code point of `text` (not empty). Overlong forms, surrogates and values above U+10FFFF are
// invalid.
CodePoint decode_utf8(std::string_view text);

// Whether `text` (not empty) may be the start of one character whose other bytes are still to come.
bool is_cut_off(std::string_view text);

// The C0 controls, DEL, and the C1 controls.
bool is_control(char32_t code);

// Whether `code` is in Unicode's category Z: a space of any width, or the line or paragraph separator
// (U+2028, U+2029). Tab and newline are not.
bool is_separator(char32_t code);

// Whether `code` is an invisible character: soft hyphen, zero width space, joiners, marks of direction,
// fillers and the like (Default_Ignorable_Code_Point). The variation selectors, which give an emoji its
// colours, do not count.
bool is_invisible(char32_t code);

// Normalises `text`: invisible characters are removed and the rest is composed (NFC). The result may be up to
// three times as long. Bytes that are not UTF-8 stay as they are, and so does an invisible character directly
// after such a byte. A text with more than 256 combining marks in a row is returned unchanged.
std::string normal_spelling(std::string_view text);

// The number of terminal columns that a visible character takes: 2 for a wide East Asian character or an
// emoji, 0 for a character that combines with the previous one, and otherwise 1.
std::size_t columns_of(char32_t code);

// At most `limit` bytes from the start of `text`, cut between characters.
std::string_view first_bytes(std::string_view text, std::size_t limit);
// Like first_bytes(), but a text that is cut ends in "...". The dots count towards `limit`, which must be at
// least 3.
std::string shortened(std::string_view text, std::size_t limit);

}  // namespace klock
