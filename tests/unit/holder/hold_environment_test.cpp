// SPDX-License-Identifier: MIT
#include "holder/hold_environment.hpp"

#include <gtest/gtest.h>

#include <cstdlib>

namespace klock {
namespace {

std::string token(int number) {
  std::string digits = std::to_string(number);
  return std::string(32 - digits.size(), '0') + digits;
}

class HoldEnvironmentTest : public testing::Test {
 protected:
  void SetUp() override {
    ::unsetenv("KLOCK_HELD");
    ::unsetenv("KLOCK_TOKEN");
  }
  void TearDown() override { SetUp(); }

  static std::vector<std::string> found() {
    std::vector<std::string> values;
    for (const Token& one : ancestor_tokens()) values.push_back(one.value);
    return values;
  }
};

TEST_F(HoldEnvironmentTest, NoneByDefault) {
  EXPECT_TRUE(found().empty());
  EXPECT_EQ(held_tokens({Token{token(1)}}), token(1));
}

TEST_F(HoldEnvironmentTest, HeldThenTheTokenEachOnce) {
  ::setenv("KLOCK_HELD", (token(1) + " " + token(2)).c_str(), 1);
  ::setenv("KLOCK_TOKEN", token(2).c_str(), 1);
  EXPECT_EQ(found(), (std::vector{token(1), token(2)}));
  ::setenv("KLOCK_TOKEN", token(3).c_str(), 1);
  EXPECT_EQ(found(), (std::vector{token(1), token(2), token(3)}));
  EXPECT_EQ(held_tokens({Token{token(4)}}), token(1) + " " + token(2) + " " + token(3) + " " + token(4));
}

TEST_F(HoldEnvironmentTest, WhatIsNoTokenIsLeftOut) {
  const std::string upper(32, 'A');
  for (const std::string& text : {std::string("  "), std::string("x"), upper, token(1) + "0",
                                  std::string("\n\x1b[2J"), std::string(99999, ' ')}) {
    ::setenv("KLOCK_HELD", (text + " " + token(7) + " " + text).c_str(), 1);
    ::setenv("KLOCK_TOKEN", text.c_str(), 1);
    EXPECT_EQ(found(), (std::vector{token(7)})) << text;
  }
}

TEST_F(HoldEnvironmentTest, ATokenTellsWhereItsHoldIs) {
  const KnownToken own{Token{token(3)}, Fallback::local};
  EXPECT_EQ(token_text(own), "local:" + token(3));
  ::setenv("KLOCK_HELD", (token(1) + " none:" + token(2)).c_str(), 1);
  const std::string held = held_tokens(own);
  EXPECT_EQ(held, token(1) + " none:" + token(2) + " local:" + token(3));
  ::setenv("KLOCK_HELD", held.c_str(), 1);
  EXPECT_EQ(found(), (std::vector{token(1), token(3)})) << "nothing is held nowhere";
  EXPECT_EQ(known_tokens().at(1).fallback, Fallback::unlocked);
  for (const std::string& text :
       std::vector<std::string>{"local:", "local:x", "nowhere:" + token(1), "local:none:" + token(1)})
    EXPECT_FALSE(parse_token(text)) << text;
}

TEST_F(HoldEnvironmentTest, WhatACommandIsToldOfItsHold) {
  ::setenv("KLOCK_HELD", token(1).c_str(), 1);
  Claim claim;
  claim.lock = {"nightly", "klock:nightly"};
  claim.token = Token{token(2)};
  claim.mode = Mode::shared;
  const std::vector<std::pair<std::string, std::string>> expected{
      {"KLOCK_NAME", "nightly"},
      {"KLOCK_TOKEN", "local:" + token(2)},
      {"KLOCK_FENCE", "7"},
      {"KLOCK_MODE", "shared"},
      {"KLOCK_HELD", token(1) + " local:" + token(2)}};
  EXPECT_EQ(hold_variables(claim, Fallback::local, 7), expected);
}

TEST_F(HoldEnvironmentTest, AtMost64TheOldestAndTheNewest) {
  std::string held;
  for (int i = 0; i < 100; ++i) held += token(i) + " ";
  ::setenv("KLOCK_HELD", held.c_str(), 1);
  ASSERT_EQ(found().size(), 64u);
  EXPECT_EQ(found().front(), token(0));
  EXPECT_EQ(found()[31], token(31));
  EXPECT_EQ(found()[32], token(68));
  EXPECT_EQ(found().back(), token(99));
  const std::string text = held_tokens({Token{token(100)}});
  EXPECT_EQ(text.size(), 64U * 33 - 1);
  EXPECT_TRUE(text.starts_with(token(0)) && text.ends_with(token(100)));
}

}  // namespace
}  // namespace klock
