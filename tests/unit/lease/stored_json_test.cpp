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

TEST(JsonWriter, MembersKeepTheirOrderAndHaveNoSpacesBetweenThem) {
  JsonWriter json;
  json.add("z", "first");
  json.add("gone", "x");
  json.add("m", std::int64_t{-1});
  json.add_unsigned("b", UINT64_MAX);
  json.add_flag("a", true);
  json.add("z", "\xc3\xa9\xff\x7f\"");
  json.remove("gone");
  EXPECT_EQ(json.ascii_text(), R"({"z":"\u00e9\ufffd\u007f\"","m":-1,"b":18446744073709551615,"a":true})");
  EXPECT_EQ(StoredJson(json.text()).text("z"), "\xc3\xa9\xef\xbf\xbd\x7f\"");
}

TEST(JsonWriter, AValueIsCutBetweenCharactersToFitItsLimitOnceEscaped) {
  const std::size_t frame = std::string_view(R"({"v":""})").size();
  for (const std::string piece : {"x", "\"", "\x01", "\xc3\xa9", "\xf0\x9f\x94\x92", "x\n\x02"})
    for (std::size_t limit = 0; limit < 130; ++limit) {
      std::string value;
      for (int i = 0; i < 12; ++i) value += piece;
      JsonWriter whole, limited;
      whole.add("v", value);
      limited.add("v", value, limit);
      ASSERT_LE(limited.text().size(), frame + limit) << piece;
      const std::string read = StoredJson(limited.text()).text("v");
      if (whole.text().size() <= frame + limit) {
        EXPECT_EQ(read, value);
      } else if (limit >= 3) {
        ASSERT_TRUE(read.ends_with("...")) << piece << limit;
        EXPECT_TRUE(value.starts_with(read.substr(0, read.size() - 3))) << piece << limit;
      }
    }
}

}  // namespace
}  // namespace klock
