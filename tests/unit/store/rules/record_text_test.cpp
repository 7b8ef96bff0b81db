// SPDX-License-Identifier: MIT
#include "store/rules/record_text.hpp"

#include <gtest/gtest.h>

#include <algorithm>

namespace klock::rules {
namespace {

// What a released klock has stored must mean the same to every later one.
constexpr std::string_view k_full_entry_text =
    R"({"state":"waiting","owner":"script","name":"x","key":"klock:x","id":"0123456789ab","mode":"slots",)"
    R"("since_us":1,"ttl_us":2,"slots":3,"fence":4,"min_hold_us":5,"parent":"p","ticket":6,"asleep":true,)"
    R"("passed":true,"stop_by":"root@a","stop_reason":"stuck","stop_released":true,"stop_replaces":true,)"
    R"("user":"ann","host":"b",)"
    R"("pid":7,"program":"sh","origin":"o","group":"g","has_result":true,"replaceable":true,"message":"m",)"
    R"("command":"sh -c true"})";

TEST(RecordText, AnEntryKeepsEveryMember) {
  const Entry entry = parse_entry(k_full_entry_text);
  EXPECT_EQ(entry.state, State::waiting);
  EXPECT_EQ(entry.owner, Owner::script);
  EXPECT_EQ(entry_text(entry), k_full_entry_text);
}

TEST(RecordText, ADamagedEntryIsAnExclusiveHold) {
  for (const std::string_view text :
       {std::string_view(), std::string_view("[1]"), std::string_view("\xff"),
        k_full_entry_text.substr(0, 200),
        std::string_view(R"({"state":"newer","mode":7,"fence":-1,"ttl_us":"long"})")}) {
    const Entry entry = parse_entry(text);
    EXPECT_EQ(entry.state, State::held) << text;
    EXPECT_EQ(entry.mode, Mode::exclusive) << text;
    EXPECT_EQ(entry.fence, 0U) << text;
  }
}

TEST(RecordText, ADamagedHeaderOrMarkIsEmpty) {
  EXPECT_EQ(header_text(parse_header(R"({"fence":12)")), header_text({}));
  EXPECT_EQ(mark_text(parse_mark("null")), mark_text({}));
}

TEST(RecordText, HugeTimesCanStillBeAdded) {
  const Entry entry = parse_entry(R"({"since_us":9223372036854775807,"min_hold_us":9223372036854775807})");
  EXPECT_LT(entry.since, Time::max() / 4);
  EXPECT_LT(entry.min_hold, Time::max() / 4);
}

TEST(RecordText, IsPrintableAsciiAndOfBoundedLength) {
  Entry entry;
  entry.who.user = "zo\xc3\xab\n";
  entry.who.host = std::string("\0\x7f\xff", 3);
  entry.who.message = entry.who.command = std::string(100'000, 'm');
  const std::string text = entry_text(entry);
  EXPECT_TRUE(std::all_of(text.begin(), text.end(), [](char c) { return c >= ' ' && c <= '~'; })) << text;
  EXPECT_LT(text.size(), 3000U);
  EXPECT_EQ(parse_entry(text).who.user, entry.who.user);
}

}  // namespace
}  // namespace klock::rules
