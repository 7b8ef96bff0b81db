// SPDX-License-Identifier: MIT
#include "store/rules/summary.hpp"

#include "lease/event_json.hpp"

#include <gtest/gtest.h>

#include <algorithm>

namespace klock::rules {
namespace {

constexpr std::int64_t k_summary_day_us = 86'400'000'000;

Event acquisition_of(const std::string& name, std::int64_t day = 1) {
  Event event;
  event.wall_us = day * k_summary_day_us;
  event.lock = {name, "klock:" + name};
  event.waited = Milliseconds(30);
  return event;
}

// Each of the groups "g0", "g1" and so on has been acquired `times` times on the first day.
Summary full_summary(int times) {
  Summary summary("");
  for (int time = 0; time < times; ++time)
    for (std::size_t group = 0; group < k_most_groups; ++group)
      summary.add(acquisition_of("g" + std::to_string(group)));
  return summary;
}

std::uint64_t acquisitions_in(const Summary& summary, std::string_view name) {
  for (const GroupStatistics& group : summary.groups(0))
    if (group.group == name) return group.count(EventKind::acquired);
  return 0;
}

TEST(RulesSummary, KeepsItsFiguresInItsText) {
  Summary summary("");
  summary.add(acquisition_of("caf\xc3\xa9:1"));
  Event end = acquisition_of("caf\xc3\xa9:1", 2);
  end.kind = EventKind::released;
  end.held = Milliseconds(700);
  end.result = RunResult::succeeded;
  summary.add(end);

  const Summary again(summary.text());
  EXPECT_EQ(again.text(), summary.text());
  const GroupStatistics group = again.groups(5).at(0);
  EXPECT_EQ(group.group, "caf\xc3\xa9");
  EXPECT_EQ(group.count(EventKind::released), 1U);
  EXPECT_EQ(group.last_success_wall_ms, end.wall_ms());
  EXPECT_EQ(group.held.counts.at(Histogram::bucket_of(*end.held)), 1U);
  EXPECT_EQ(group.held.max_ms, 700U);
  EXPECT_EQ(group.waited.sum_ms, 30U);
}

TEST(RulesSummary, SkipsWhatIsDamaged) {
  const Summary summary("{\"group\":\n\n{\"group\":\"a\",\"acquired\":2,\"held\":\"128:1 x :\"}\n[]");
  ASSERT_EQ(summary.groups(0).size(), 1U);
  EXPECT_EQ(acquisitions_in(summary, "a"), 2U);
  EXPECT_EQ(summary.groups(0)[0].held.total(), 0U);
}

TEST(RulesSummary, ANameThatComesAgainReplacesAOneOff) {
  Summary summary = full_summary(1);
  summary.add(acquisition_of("new", 2));
  EXPECT_EQ(acquisitions_in(summary, k_other_group), 1U);
  summary = Summary(summary.text());
  summary.add(acquisition_of("new", 2));
  EXPECT_EQ(acquisitions_in(summary, "new"), 1U);
  EXPECT_EQ(summary.groups(0).size(), k_most_groups + 1);
}

TEST(RulesSummary, ARegularGroupIsReplacedOnlyAfterAMonthWithoutUse) {
  Summary summary(full_summary(2).text());
  summary.add(acquisition_of("new", 30));
  summary.add(acquisition_of("new", 30));
  EXPECT_EQ(acquisitions_in(summary, k_other_group), 2U);
  summary.add(acquisition_of("g0", 31));
  summary.add(acquisition_of("new", 32));
  EXPECT_EQ(acquisitions_in(summary, "new"), 1U);
  EXPECT_EQ(acquisitions_in(summary, "g0"), 3U);
  EXPECT_EQ(summary.groups(0).size(), k_most_groups + 1);
}

TEST(RulesSummary, CountsAStoredEventLikeTheOriginal) {
  Event event = acquisition_of("x");
  event.group = "chosen";
  event.ttl = Milliseconds(15'000);
  event.unrenewed = true;
  event.result = RunResult::failed;
  const std::optional<Event> stored = parse_uncounted(event_json(event), counting_text(event));
  ASSERT_TRUE(stored);
  Summary direct("");
  Summary indirect("");
  direct.add(event);
  indirect.add(*stored);
  EXPECT_EQ(indirect.text(), direct.text());
}

}  // namespace
}  // namespace klock::rules
