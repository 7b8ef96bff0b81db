// SPDX-License-Identifier: MIT
#include "store/redis/schema/script_replies.hpp"

#include <gtest/gtest.h>

namespace klock::redis {
namespace {

Reply reply_of_words(std::initializer_list<std::string> words) {
  Reply reply{.type = Reply::Type::array, .text = {}, .items = {}};
  for (const std::string& word : words)
    reply.items.push_back({.type = Reply::Type::string, .text = word, .items = {}});
  return reply;
}

TEST(ScriptReplies, EachItemOfBusyReachesItsMember) {
  const auto reply =
      parse_acquire_reply(reply_of_words({"busy", "17", "2", "900", "", "full", "40"}), {}, {});
  const auto busy = std::get<BusyReply>(reply.value());
  EXPECT_EQ(busy.number, "17");
  EXPECT_EQ(busy.ahead, 2U);
  EXPECT_EQ(busy.wait, Milliseconds(900));
  EXPECT_EQ(busy.answer_due, Milliseconds(40));
  EXPECT_EQ(busy.occupant.holder.expires_in, Milliseconds(900));
  EXPECT_TRUE(busy.is_full);
}

TEST(ScriptReplies, AnUnknownWordOrAMarkThatNobodyAskedForIsAProtocolError) {
  for (const Reply& reply : {Reply(), reply_of_words({"later"}), reply_of_words({"completed", "{}", "5"})}) {
    const auto acquired = parse_acquire_reply(reply, {}, {});
    ASSERT_FALSE(acquired);
    EXPECT_EQ(acquired.error().kind, ErrorKind::protocol);
    EXPECT_FALSE(parse_renew_reply(reply, "klock:n", "id", {}));
    EXPECT_FALSE(parse_eviction_reply(reply));
    EXPECT_NE(parse_release_reply(reply).result.status, Released::done);
  }
}

TEST(ScriptReplies, AStopRequestForAnotherHoldCountsOnlyForAJoinedRun) {
  const std::string request = request_json({"ann@db1", "stuck"}, "theirs");
  const auto is_asked = [&](const char* id, const char* detail) {
    const auto reply =
        parse_renew_reply(reply_of_words({"renewed", request, "1000", detail}), "klock:n", id, {});
    return std::get<Renewed>(reply.value().renewal).stop.has_value();
  };
  EXPECT_TRUE(is_asked("theirs", ""));
  EXPECT_FALSE(is_asked("ours", ""));
  EXPECT_TRUE(is_asked("ours", "joined"));
}

}  // namespace
}  // namespace klock::redis
