// SPDX-License-Identifier: MIT
#include "config/values/moment.hpp"

#include "util/text/wall_time.hpp"

#include <gtest/gtest.h>

#include <stdlib.h>
#include <time.h>

namespace klock {
namespace {

// In central Europe, at three in the morning of New Year's Day.
class MomentTest : public ::testing::Test {
 protected:
  void SetUp() override {
    if (const char* const zone = ::getenv("TZ")) zone_ = zone;
    ::setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
    ::tzset();
  }
  void TearDown() override {
    zone_ ? ::setenv("TZ", zone_->c_str(), 1) : ::unsetenv("TZ");
    ::tzset();
  }

  std::string first(const char* text, std::int64_t after = 0) const {
    return local_time(parse_moment(text, now_, after).value().first_ms);
  }
  std::int64_t length(const char* text) const {
    const Moment moment = parse_moment(text, now_).value();
    return moment.last_ms - moment.first_ms;
  }

  const std::int64_t now_ = parse_utc_time_us("2027-01-01T02:00:00.000000Z").value() / 1000;
  std::optional<std::string> zone_;
};

TEST_F(MomentTest, ATimeOfDayIsTheLatestOne) {
  EXPECT_EQ(first("22:00"), "2026-12-31 22:00:00");
  EXPECT_EQ(first("2:30:05"), "2027-01-01 02:30:05");
  EXPECT_EQ(first("22:00-08"), "2026-12-31 07:00:00");
  EXPECT_EQ(first("04:00", now_ - 1), "2027-01-01 04:00:00");
}

TEST_F(MomentTest, DaysAndDurations) {
  EXPECT_EQ(first("1h30m"), "2027-01-01 01:30:00");
  EXPECT_EQ(first("today"), "2027-01-01 00:00:00");
  EXPECT_EQ(first("yesterday 01:00"), "2026-12-31 01:00:00");
  EXPECT_EQ(first("2026-07-01"), "2026-07-01 00:00:00");
  EXPECT_EQ(first("2026-07-01T10:00:05.123456Z"), "2026-07-01 12:00:05");
  EXPECT_EQ(first("2026-12-23T10:00+05:30"), "2026-12-23 05:30:00");
}

TEST_F(MomentTest, ReadsTheFormsOfOtherPrograms) {
  for (const char* text :
       {"1 hour ago", "-1h", "now-1h", "PT1H", "-01:00:00", "@1798765200", "@1798765200.5", "1798765200",
        "1798765200000", "Today 02:00", "2027/01/01 02:00", "2027-01-01t01:00z"})
    EXPECT_EQ(first(text), "2027-01-01 02:00:00") << text;
  for (const char* text :
       {"2am", "2027-01-01 02:00:00 CET", "2027-01-01 01:00 GMT", "today 2:00 AM", "Jan  1 02:00:00",
        "Fri 2027-01-01 02:00:00 CET", "Fri Jan  1 01:00:00 UTC 2027", "Fri, 01 Jan 2027 01:00:00 GMT",
        "Fri Jan  1 01:00:00 AM UTC 2027", "Fri  1 Jan 02:00:00 CET 2027", "Fri 01 Jan 2027 02:00:00 AM CET",
        "Thu, 31 Dec 2026 20:00:00 -0500"})
    EXPECT_EQ(first(text), "2027-01-01 02:00:00") << text;
  EXPECT_EQ(first("Dec 23 22:00"), "2026-12-23 22:00:00");
  EXPECT_EQ(first("Jan 5 22:00"), "2026-01-05 22:00:00");
  EXPECT_GT(parse_moment("Jan 5", now_, now_).value_or(Moment{}).first_ms, now_);
  EXPECT_EQ(first("Dec 23"), "2026-12-23 00:00:00");
  for (const char* text :
       {"Dec 23 2027", "December 23, 2027", "23 Dec 2027", "Dec 23 2027 00:00", "23 Dec 2027 00:00:00"})
    EXPECT_EQ(first(text), "2027-12-23 00:00:00") << text;
  for (const char* text : {"Dec 23 22", "Feb 30 2026", "Dec 2025", "Dec 23 2200", "Feb 30"})
    EXPECT_FALSE(parse_moment(text, now_)) << text;
  EXPECT_EQ(first("noon"), "2026-12-31 12:00:00");
  EXPECT_EQ(first("midnight"), "2027-01-01 00:00:00");
  const auto instant = [&](const char* text) { return parse_moment(text, now_).value_or(Moment{}).first_ms; };
  EXPECT_EQ(instant("2026-10-25 02:30 CET"), instant("2026-10-25 01:30Z"));
  EXPECT_EQ(instant("Sun Oct 25 02:30:00 CEST 2026"), instant("2026-10-25 00:30Z"));
  EXPECT_EQ(first("2026-07-23 03:00 CET"), "2026-07-23 04:00:00");
  EXPECT_EQ(first("12am"), "2027-01-01 00:00:00");
  EXPECT_FALSE(parse_moment("Fri 2027-01-01 02:00:00 PST", now_));
  EXPECT_EQ(first("+1h"), "2027-01-01 04:00:00");
  EXPECT_EQ(first("400d"), "2025-11-27 03:00:00");
}

TEST_F(MomentTest, ANumberIsSecondsUnlessItCanOnlyBeATimeOrADate) {
  for (const char* text :
       {"3600", "0200", "020000", "2027010102", "202701010200", "20270101020000", "20270101T010000Z"})
    EXPECT_EQ(first(text), "2027-01-01 02:00:00") << text;
  EXPECT_EQ(first("20261227"), "2026-12-27 00:00:00");
  EXPECT_EQ(first("1200"), "2027-01-01 02:40:00");
  EXPECT_EQ(first("20736000"), first("240d"));
  for (const char* text : {"0975", "20261327", "22.30", "99999999"})
    EXPECT_FALSE(parse_moment(text, now_)) << text;
}

TEST_F(MomentTest, SomeTimesLast) {
  EXPECT_EQ(length("2026-12-23 22:00"), 0);
  EXPECT_EQ(length("2026-12-23 22:00:05"), 999);
  EXPECT_EQ(length("2026-10-25 02:30"), 3'600'000) << "summer time ends";
}

TEST_F(MomentTest, RefusesNonsense) {
  for (const char* text :
       {"", "soon", "25:00", "22:60", "22:0", "22:00x", "22:00 ", "22:00+", "22:00:00.", "-1:00",
        "2026-02-30", "2026-13-01", "2026-00-01", "2026-12-23T", "2026-12-2322:00", "todays"})
    EXPECT_FALSE(parse_moment(text, now_)) << text;
}

}  // namespace
}  // namespace klock
