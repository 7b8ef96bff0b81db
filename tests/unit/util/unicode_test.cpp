// SPDX-License-Identifier: MIT
#include "util/text/unicode.hpp"

#include <gtest/gtest.h>

namespace klock {
namespace {

TEST(DecodeUtf8, TakesOneCharacter) {
  EXPECT_EQ(decode_utf8("ab").value, U'a');
  EXPECT_EQ(decode_utf8("éb").value, U'é');
  EXPECT_EQ(decode_utf8("éb").length, 2U);
  EXPECT_EQ(decode_utf8("🔒").value, U'🔒');
  EXPECT_EQ(decode_utf8("\xf4\x8f\xbf\xbf").value, U'\U0010ffff');
}

TEST(DecodeUtf8, KnowsWhatIsNoCharacter) {
  for (const char* text : {"\x80", "\xc0\xaf", "\xc1\xbf", "\xc3", "\xc3(", "\xe0\x80\x9b", "\xed\xa0\x80",
                           "\xf0\x80\x80\x80", "\xf4\x90\x80\x80", "\xf5\x80\x80\x80", "\xff"})
    EXPECT_EQ(decode_utf8(text).length, 0U) << text;
}

TEST(IsCutOff, OnlyWhileBytesMayFollow) {
  for (const char* text : {"\xc3", "\xe2\x82", "\xf0\x9f\x94"}) EXPECT_TRUE(is_cut_off(text)) << text;
  for (const char* text : {"a", "é", "\x80", "\xff", "\xe2(", "\xe2\x82\xac"})
    EXPECT_FALSE(is_cut_off(text)) << text;
}

TEST(IsInvisible, WhatHasNoLookOfItsOwn) {
  for (const char32_t code :
       {U'\xad', U'\x34f', U'\x61c', U'\x115f', U'\x180e', U'\x200b', U'\x200d', U'\x202e', U'\x2060',
        U'\x2065', U'\x2069', U'\x3164', U'\xfeff', U'\xffa0', U'\xfff0', U'\xe0001', U'\xe0041', U'\xe0fff'})
    EXPECT_TRUE(is_invisible(code)) << std::hex << std::uint32_t{code};
}

TEST(IsInvisible, NotWhatAnEmojiNeedsNorWhatIsOnlyBlank) {
  for (const char32_t code : {U'\x20', U'\x41', U'\xa0', U'\xe9', U'\x301', U'\x180b', U'\x2028', U'\x3000',
                              U'\xfe0e', U'\xfe0f', U'\xe0100', U'\x1f512'})
    EXPECT_FALSE(is_invisible(code)) << std::hex << std::uint32_t{code};
}

TEST(IsSeparator, BlanksOfEveryWidthAndEndsOfLines) {
  for (const char32_t code : {U'\x20', U'\xa0', U'\x1680', U'\x2000', U'\x200a', U'\x2028', U'\x2029',
                              U'\x202f', U'\x205f', U'\x3000'})
    EXPECT_TRUE(is_separator(code)) << std::hex << std::uint32_t{code};
  for (const char32_t code : {U'\x09', U'\x41', U'\xad', U'\x200b', U'\x3001'})
    EXPECT_FALSE(is_separator(code)) << std::hex << std::uint32_t{code};
}

TEST(FirstBytes, CutsBetweenCharacters) {
  EXPECT_EQ(first_bytes("abc", 3), "abc");
  EXPECT_EQ(first_bytes("abc", 2), "ab");
  EXPECT_EQ(first_bytes("aé", 2), "a");
  EXPECT_EQ(first_bytes("aé", 3), "aé");
  EXPECT_EQ(first_bytes("a🔒", 4), "a");
  EXPECT_EQ(first_bytes("🔒", 3), "");
  EXPECT_EQ(first_bytes("abc", 0), "");
}

TEST(FirstBytes, CutsWhereItMustWhatHasNoCharacters) {
  const std::string text(10, '\x80');
  EXPECT_EQ(first_bytes(text, 7).size(), 7U);
}

TEST(IsInvisible, IsUnicodesListWithoutTheVariationSelectors) {
  // Default_Ignorable_Code_Point less Variation_Selector, of Unicode 14.
  const std::pair<char32_t, char32_t> ranges[] = {
      {0xad, 0xad},       {0x34f, 0x34f},    {0x61c, 0x61c},   {0x115f, 0x1160},   {0x17b4, 0x17b5},
      {0x180e, 0x180e},   {0x200b, 0x200f},  {0x202a, 0x202e}, {0x2060, 0x206f},   {0x3164, 0x3164},
      {0xfeff, 0xfeff},   {0xffa0, 0xffa0},  {0xfff0, 0xfff8}, {0x1bca0, 0x1bca3}, {0x1d173, 0x1d17a},
      {0xe0000, 0xe00ff}, {0xe01f0, 0xe0fff}};
  for (char32_t code = 0; code <= 0x10ffff; ++code) {
    bool listed = false;
    for (const auto& [first, last] : ranges) listed = listed || (code >= first && code <= last);
    ASSERT_EQ(is_invisible(code), listed) << std::hex << std::uint32_t{code};
  }
}

TEST(NormalSpelling, DropsAndThenComposes) {
  EXPECT_EQ(normal_spelling("e\u034f\u0301"), "\u00e9");
  EXPECT_EQ(normal_spelling("q\u0307\u200b\u0323"), "q\u0323\u0307");
  EXPECT_EQ(normal_spelling("\u1100\u1161\u11a8"), "\uac01");
  EXPECT_EQ(normal_spelling("\u00ad"), "");
  EXPECT_EQ(normal_spelling("\xff-e\u0301"), "\xff-\u00e9");
  EXPECT_EQ(normal_spelling(std::string(1, '\0') + "\u212a"), std::string(1, '\0') + "K");
}

TEST(NormalSpelling, KeepsWhatLooksDifferent) {
  for (const char* text : {"", "Plain", "\u2764\ufe0f", "\ufb01", "x\u00b2", "\uac00\u11a7"})
    EXPECT_EQ(normal_spelling(text), text);
}

}  // namespace
}  // namespace klock
