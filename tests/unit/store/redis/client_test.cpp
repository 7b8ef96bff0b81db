// SPDX-License-Identifier: MIT
#include "store/redis/client/client.hpp"

#include "support/fake_server.hpp"
#include "support/redis_fixture.hpp"

namespace klock::test {
namespace {

class RedisClient : public RedisTest {
 protected:
  // No server has a script with this digest: call() always meets NOSCRIPT first.
  static redis::ScriptCall saying(std::string_view word, bool subscribe = false) {
    static const redis::Script k_say = [] {
      redis::Script script{};
      script.text = "return ARGV[1]";
      script.sha = "0000000000000000000000000000000000000000";
      return script;
    }();
    return {k_say, {}, {}, {word}, subscribe};
  }
  static std::string said(const Io<redis::Reply>& reply) {
    return reply ? reply->text : reply.error().error.what;
  }
  static bool is_heard(const std::string& channel) {
    return eventually([&] { return server().number({"PUBLISH", channel, "news"}) == 1; });
  }
};

TEST_F(RedisClient, MessagesBetweenRepliesAnswerNothing) {
  redis::Client client(server().redis_url(), "k", "between");
  EXPECT_EQ(said(client.call(saying("first", true), soon(), {})), "first");
  ASSERT_TRUE(is_heard("between"));
  EXPECT_EQ(said(client.call(saying("second", true), soon(), {})), "second");
  ASSERT_TRUE(client.subscribed());
  server().command({"PUBLISH", "between", "later"});
  EXPECT_EQ(client.next_message(soon(), {}).value_or(""), "later");
}

TEST_F(RedisClient, AListThatLooksLikeAMessageIsAnAnswer) {
  server().command({"RPUSH", "list", "message", "a", "b"});
  redis::Client client(server().redis_url(), "k");
  ASSERT_TRUE(client.command({"LRANGE", "list", "0", "-1"}, soon(), {}));
  EXPECT_TRUE(client.connected());
}

TEST_F(RedisClient, ACallInOrderGetsItsOwnAnswerWhateverIsRefused) {
  for (const std::string right : {"-echo", "-multi", "-exec", "-subscribe"}) {
    server().command({"ACL", "SETUSER", "few", "reset", "on", "nopass", "~*", "&*", "+@all", right});
    RedisUrl url = server().redis_url();
    url.user = "few";
    redis::Client client(url, "k", right);
    client.begin(saying("unread", true), soon(), {});
    if (right == "-echo" || right == "-multi") {
      ASSERT_TRUE(is_heard(right));
    }
    EXPECT_EQ(said(client.call_in_order(saying("ours"), soon(), {})), "ours") << right;
  }
}

TEST_F(RedisClient, ALateReplyIsNotTakenForTheNext) {
  redis::Client client(server().redis_url(), "k", "late");
  ASSERT_TRUE(client.call(saying("first", true), soon(), {}));
  ASSERT_TRUE(is_heard("late"));
  server().freeze();
  EXPECT_FALSE(client.call(saying("late", true), in_ms(20), {}));
  EXPECT_FALSE(client.listening());
  server().thaw();
  EXPECT_EQ(said(client.call_in_order(saying("ours"), soon(), {})), "ours");
}

TEST_F(RedisClient, OfAScriptThatWasRepeatedTheFirstRunCounts) {
  for (const auto& [first, counts] : {std::pair("+first", "first"), std::pair("-NOSCRIPT", "second")}) {
    const FakeServer slow([answer = std::string(first)](int fd) {
      for (std::string heard; heard.find("return ARGV") == std::string::npos;) {
        heard = receive_some(fd);
        if (heard.empty()) return;
      }
      send_text(fd, "+OK\r\n" + answer + "\r\n+second\r\n");
    });
    RedisUrl url = server().redis_url();
    url.port = slow.port();
    redis::Client client(url, "k");
    EXPECT_EQ(said(client.call_in_order(saying("ours"), in_ms(30000), {})), counts);
    EXPECT_FALSE(client.sent_again());
  }
}

TEST_F(RedisClient, ATransactionInOrderGetsOverALostReply) {
  int connection = 0;
  const FakeServer forgetful([&](int fd) {
    receive_some(fd);
    if (connection++ > 0) send_text(fd, "+OK\r\n+OK\r\n");  // to our name, and to WATCH
  });
  RedisUrl url = server().redis_url();
  url.port = forgetful.port();
  redis::Client client(url, "k");
  ASSERT_FALSE(client.command({"PING"}, soon(), {}));
  const auto nothing = [](const std::vector<redis::Reply>&) { return redis::Pipeline(); };
  EXPECT_FALSE(client.transact({"k"}, {}, nothing, true, soon(), {}));
  EXPECT_TRUE(client.transact({"k"}, {}, nothing, true, soon(), {}));
}

}  // namespace
}  // namespace klock::test
