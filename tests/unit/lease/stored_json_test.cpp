// SPDX-License-Identifier: MIT
#include "lease/stored_json.hpp"

#include <gtest/gtest.h>

namespace klock {
namespace {

TEST(StoredJson, ReadsAPerson) {
  const ProcessInfo who =
      StoredJson(
          R"({"user":"ann","host":"alpha","pid":12,"program":"import.sh","message":"back soon","origin":"boot"})")
          .person();
  EXPECT_EQ(who.user, "ann");
  EXPECT_EQ(who.host, "alpha");
  EXPECT_EQ(who.pid, 12);
  EXPECT_EQ(who.program, "import.sh");
  EXPECT_EQ(who.message, "back soon");
  EXPECT_EQ(who.origin, "boot");
}

TEST(StoredJson, WhatIsNotAsItShouldBeIsUnknown) {
  for (const char* bad :
       {"", "[]", "{", "7", R"({"pid":1e99,"user":[],"on":1})", R"({"pid":-4,"user":null,"on":"true"})",
        R"({"pid":99999999999,"user":3})", R"({"pid":"12"})", R"({"pid":18446744073709551615})"}) {
    EXPECT_EQ(StoredJson(bad).person().pid, 0) << bad;
    EXPECT_EQ(StoredJson(bad).text("user"), "") << bad;
    EXPECT_FALSE(StoredJson(bad).flag("on")) << bad;
  }
  EXPECT_EQ(StoredJson(R"({"n":9223372036854775807})").number("n"), INT64_MAX);
  EXPECT_EQ(StoredJson(R"({"n":9223372036854775808})").number("n"), 0);
  EXPECT_EQ(StoredJson(R"({"text":")" + std::string(5000, 'm') + R"("})").text("text").size(), 4096u);
}

}  // namespace
}  // namespace klock
