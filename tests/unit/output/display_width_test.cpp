// SPDX-License-Identifier: MIT
#include "output/display_width.hpp"

#include <gtest/gtest.h>

namespace klock {
namespace {

TEST(DisplayWidth, CountsColumnsNotBytes) {
  EXPECT_EQ(display_width(""), 0U);
  EXPECT_EQ(display_width("abc"), 3U);
  EXPECT_EQ(display_width("größe"), 5U);
  EXPECT_EQ(display_width("日本"), 4U);
  EXPECT_EQ(display_width("한"), 2U);
  EXPECT_EQ(display_width("🔒"), 2U);
  EXPECT_EQ(display_width("e\u0301"), 1U);
  EXPECT_EQ(display_width("\xff"), 1U);
}

TEST(DisplayWidth, IsThatOfTerminals) {
  EXPECT_EQ(display_width("\u1112\u1161\u11ab"), 2U) << "a Korean syllable in three parts";
  EXPECT_EQ(display_width("❌⚡☕"), 6U);
  EXPECT_EQ(display_width("❤\ufe0f"), 1U);
  EXPECT_EQ(display_width("नमस्ते"), 4U) << "the two marks are drawn into their letters";
  EXPECT_EQ(display_width("กี่"), 1U);
  EXPECT_EQ(display_width("\U00020000\U0003f000"), 4U);
}

TEST(FitToWidth, PadsWhatIsShort) {
  EXPECT_EQ(fit_to_width("ab", 4), "ab  ");
  EXPECT_EQ(fit_to_width("", 2), "  ");
  EXPECT_EQ(fit_to_width("日本", 5), "日本 ");
}

TEST(FitWithEnd, CutsTheMiddleAndGivesTheEndTwoThirds) {
  EXPECT_EQ(fit_with_end("import:in/2027/01/a.csv", 14), "impo..01/a.csv");
  EXPECT_EQ(fit_with_end("abcd", 4), "abcd");
  EXPECT_EQ(fit_with_end("ab", 4), "ab  ");
  EXPECT_EQ(fit_with_end("abcd", 3), "..d");
  EXPECT_EQ(fit_with_end("abcd", 2), "ab");
}

TEST(FitWithEnd, NeitherHalvesACharacterNorPartsItFromItsAccent) {
  EXPECT_EQ(fit_with_end("日本語日本語", 9), "日..本語 ");
  EXPECT_EQ(fit_with_end("a\u0301bcde\u0301fg", 5), "a\u0301..fg");
}

TEST(FitToWidth, LeavesWhatFits) {
  EXPECT_EQ(fit_to_width("abcd", 4), "abcd");
  EXPECT_EQ(fit_to_width("日本", 4), "日本");
}

TEST(FitToWidth, CutsWithoutHalvingACharacter) {
  EXPECT_EQ(fit_to_width("abcdef", 5), "abc..");
  EXPECT_EQ(fit_to_width("日本語", 5), "日.. ") << "the second one would end in the last column but two";
  EXPECT_EQ(fit_to_width("größeres", 6), "größ..");
  EXPECT_EQ(fit_to_width("e\u0301e\u0301e\u0301", 2), "e\u0301e\u0301");
}

TEST(FitToWidth, TakesAnyWidth) {
  EXPECT_EQ(fit_to_width("abc", 0), "");
  EXPECT_EQ(fit_to_width("abc", 1), "a");
  EXPECT_EQ(fit_to_width("abc", 2), "ab");
  EXPECT_EQ(fit_to_width("日本", 1), " ");
}

}  // namespace
}  // namespace klock
