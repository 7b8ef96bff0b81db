// SPDX-License-Identifier: MIT
#include "store/redis/client/merged_calls.hpp"

#include "store/redis/schema/scripts.hpp"
#include "support/redis_fixture.hpp"

#include <random>

namespace klock::test {
namespace {

// The loop of many.lua around a script that replies with its keys and arguments, unless the first is "fail".
const redis::Script& echoing_script() {
  static const std::string k_text = [] {
    const std::string real = redis::scripts::k_renew_many.text;
    return "local function call_script(KEYS, ARGV) assert(ARGV[1] ~= 'fail') "
           "return table.concat(KEYS, ' ') .. '|' .. table.concat(ARGV, ' ') end\n" +
           real.substr(real.rfind("local all = "));
  }();
  static const redis::Script k_many{"0000000000000000000000000000000000000000", k_text.c_str()};
  static const redis::Script k_single{"", "", &k_many};
  return k_single;
}

class RedisMergedCalls : public RedisTest {
 protected:
  using Words = std::vector<std::string>;

  // Each call has its first word as its key, and all its words as arguments. "?" stands for a fault.
  static Words answers_to(const std::vector<Words>& lists) {
    std::deque<redis::ScriptCall> calls;
    std::vector<const redis::ScriptCall*> pointers;
    for (const Words& words : lists) {
      calls.push_back({echoing_script(), {words.front()}, {"common"}, {words.begin(), words.end()}});
      pointers.push_back(&calls.back());
    }
    const redis::MergedCalls merged(pointers);
    std::vector<Io<redis::Reply>> answers;
    merged.split(redis::Client(server().redis_url(), "k").call(merged.call(), soon(), {}), answers);
    Words texts;
    for (const auto& answer : answers) texts.push_back(answer ? answer->text : "?");
    return texts;
  }
};

TEST_F(RedisMergedCalls, EachCallGetsItsOwnWordsHoweverTheyOverlap) {
  std::mt19937 random(113);
  for (int round = 0; round < 300; ++round) {
    std::vector<Words> lists(1 + random() % 4, Words(3));
    Words expected;
    for (Words& words : lists) {
      for (std::string& word : words)
        while (random() % 4 != 0) word += random() % 5 == 0 ? '\0' : 'a';
      expected.push_back(words[0] + " common|" + words[0] + ' ' + words[1] + ' ' + words[2]);
    }
    ASSERT_EQ(answers_to(lists), expected);
  }
}

TEST_F(RedisMergedCalls, ACallThatRaisesAnErrorLeavesTheOthersTheirAnswers) {
  EXPECT_EQ(answers_to({{"a"}, {"fail"}, {"b"}}), (Words{"a common|a", "?", "b common|b"}));
}

TEST(RedisCallsToMerge, EndAtAnotherScriptOrOtherCommonKeysAndAreBounded) {
  const redis::ScriptCall renew{redis::scripts::k_renew, {"k"}, {"stats"}, {}};
  const redis::ScriptCall of_other_group{redis::scripts::k_renew, {"k"}, {"other"}, {}};
  const redis::ScriptCall release{redis::scripts::k_release, {"k"}, {"stats"}, {}};
  EXPECT_EQ(redis::front_to_merge(std::vector{&renew, &renew, &release, &renew}).size(), 2U);
  EXPECT_EQ(redis::front_to_merge(std::vector{&renew, &of_other_group}).size(), 1U);
  EXPECT_EQ(redis::front_to_merge(std::vector(1000, &renew)).size(), 64U);
}

}  // namespace
}  // namespace klock::test
