// SPDX-License-Identifier: MIT
// Wording decides only in stored data that lacks the field.
#include "jobs/job_line.hpp"
#include "lease/event_json.hpp"
#include "lease/stored_json.hpp"

#include <gtest/gtest.h>

namespace klock {
namespace {

TEST(FactsWithoutField, AStopRequestReplacesByItsFieldOrElseByItsReason) {
  const std::string reason = R"({"reason":"replaced by ann@db1 pid 7 (job), id 0123456789ab")";
  EXPECT_TRUE(StoredJson(reason + "}").stop_request().replaces);
  EXPECT_FALSE(StoredJson(reason + R"(,"replaces":false})").stop_request().replaces);
  EXPECT_FALSE(StoredJson(R"({"reason":"replaced by the new importer"})").stop_request().replaces);
  EXPECT_TRUE(StoredJson(R"({"stop_reason":"","stop_replaces":true})").stop_request("stop_").replaces);
}

TEST(FactsWithoutField, AHoldIsMaintenanceByItsFieldOrElseByItsProgram) {
  EXPECT_TRUE(StoredJson(R"({"pid":0,"program":"maintenance"})").person().maintenance);
  EXPECT_FALSE(StoredJson(R"({"pid":7,"program":"maintenance"})").person().maintenance);
  for (const bool maintenance : {false, true}) {
    ProcessInfo who;
    who.maintenance = maintenance;
    JsonWriter json;
    json.add("program", maintenance ? "sh" : "maintenance");
    json.add_flags(who);
    EXPECT_EQ(StoredJson(json.text()).person().maintenance, maintenance);
  }
}

TEST(FactsWithoutField, APauseIsByPatternByItsFieldOrItsProgram) {
  EXPECT_TRUE(StoredJson(R"({"program":"pattern"})").person().by_pattern);
  EXPECT_TRUE(StoredJson(R"({"program":"klock","by_pattern":true})").person().by_pattern);
  EXPECT_FALSE(StoredJson(R"({"program":"klock"})").person().by_pattern);
}

TEST(FactsWithoutField, AStopIsIncompleteByItsFieldOrElseByItsReason) {
  const auto stored = parse_event(
      R"({"time":"2027-01-04T10:00:00.000000Z","event":"stop_requested","reason":"incomplete stop: pid 7 runs"})");
  ASSERT_TRUE(stored);
  EXPECT_EQ(stored->unstopped, "pid 7 runs");
  for (const char* unstopped : {"", "pid 8 runs"}) {
    Event event = *stored;
    event.unstopped = unstopped;
    EXPECT_EQ(parse_event(event_json(event)).value().unstopped, unstopped);
  }
}

TEST(FactsWithoutField, AnEndIsASkipByItsFlagOrItsReason) {
  const auto kind_of = [](const std::string& reason, const std::string& flags) {
    return parse_job_line("1\treleased\t5\t\tid\t" + reason + "\t\tann\tdb1\tklock:n\t" + flags).value().kind;
  };
  EXPECT_EQ(kind_of("the check of --unless says that the work", ""), JobLine::Kind::skip);
  EXPECT_EQ(kind_of("", "NU"), JobLine::Kind::skip);
  EXPECT_EQ(kind_of("", "N"), JobLine::Kind::end);
}

}  // namespace
}  // namespace klock
