// SPDX-License-Identifier: MIT
#include "jobs/request_size.hpp"

#include <gtest/gtest.h>

namespace klock {
namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;

constexpr Duration k_time_for_request = std::chrono::seconds(5);

// Makes 30 requests that are as large as `size` allows, and returns how many of them run out of time.
int late_requests(RequestSize& size, Duration latency, Duration per_item) {
  int late = 0;
  for (int i = 0; i < 30; ++i) {
    const Duration took = latency + per_item * static_cast<int>(size.get());
    late += took > k_time_for_request ? 1 : 0;
    size.note(size.get(), std::min(took, k_time_for_request), k_time_for_request, took > k_time_for_request);
  }
  return late;
}

TEST(RequestSize, OnANarrowLinkOnlyTheFirstFewRequestsRunOutOfTime) {
  for (const int ms : {3, 35, 300, 2000}) {
    RequestSize size(2000, 2000);
    EXPECT_LE(late_requests(size, milliseconds(20), milliseconds(ms)), 5) << ms;
    EXPECT_EQ(late_requests(size, milliseconds(20), milliseconds(ms)), 0) << ms;
  }
}

TEST(RequestSize, OnAWideLinkItGrowsToItsLimitHoweverFarTheServerIs) {
  for (const int ms : {0, 300, 2000}) {
    RequestSize size(2000, 2000);
    size.note(1, k_time_for_request, k_time_for_request, true);
    ASSERT_EQ(size.get(), 1U);
    EXPECT_EQ(late_requests(size, milliseconds(ms), microseconds(50)), 0) << ms;
    EXPECT_EQ(size.get(), 2000U) << ms;
  }
}

TEST(MarkPartSize, OnANarrowLinkAPartStillFitsIfItsMarksAreEightTimesAsLargeAsTheLast) {
  const Duration per_mark = milliseconds(2);
  MarkPartSize size(k_time_for_request);
  for (int i = 0; i < 30; ++i) {
    const Duration took = milliseconds(20) + per_mark * static_cast<int>(size.get());
    EXPECT_LT(8 * took, k_time_for_request) << size.get();
    size.note(took);
  }
  EXPECT_GT(size.get(), 100U);
}

TEST(MarkPartSize, OnAWideLinkToADistantServerTheFifthPartHasTheFullSize) {
  MarkPartSize size(k_time_for_request);
  for (int i = 0; i < 4; ++i) size.note(milliseconds(200));
  EXPECT_EQ(size.get(), k_marks_per_part);
}

TEST(RequestSize, NeitherAQuickRefusalNorASmallRequestChangesIt) {
  RequestSize size(100, 2000);
  size.note(100, milliseconds(1), k_time_for_request, true);
  size.note(1, microseconds(100), k_time_for_request, false);
  EXPECT_EQ(size.get(), 100U);
}

}  // namespace
}  // namespace klock
