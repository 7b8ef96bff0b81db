// SPDX-License-Identifier: MIT
#include "store/local/directory/incremental_gc.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <set>

namespace klock::test {
namespace {

class IncrementalGcTest : public ::testing::Test {
 protected:
  static constexpr int k_files = 1000;

  static bool is_ours(std::string_view name) { return name.starts_with("file-"); }

  void SetUp() override {
    ASSERT_NE(mkdtemp(directory_.data()), nullptr);
    create_files(k_files);
  }
  void create_files(int count) const {
    for (int i = 0; i < count; ++i) std::ofstream(directory_ + "/file-" + std::to_string(i)).flush();
  }
  void TearDown() override { std::filesystem::remove_all(directory_); }

  // Returns how many files it has looked at.
  int collect_garbage(bool expired) const {
    int seen = 0;
    collect_some_garbage(directory_, is_ours, [&](const std::string&) {
      ++seen;
      return expired;
    });
    return seen;
  }

  std::string directory_ = ::testing::TempDir() + "klock-sweep-XXXXXX";
};

TEST_F(IncrementalGcTest, GoesOnWhileItFindsExpiredFiles) {
  EXPECT_EQ(collect_garbage(true), k_files);
}

TEST_F(IncrementalGcTest, MostlyLooksAtAFewButSometimesAtAll) {
  int few = 0;
  for (int i = 0; i < 100; ++i) few += collect_garbage(false) <= 8 ? 1 : 0;
  EXPECT_GT(few, 50);
  bool all = false;
  for (int i = 0; i < 100'000 && !all; ++i) all = collect_garbage(false) == k_files;
  EXPECT_TRUE(all);
}

TEST_F(IncrementalGcTest, ACallLeavesMostOfManyExpiredFilesToLaterCalls) {
  create_files(3 * k_most_checked_files);
  EXPECT_EQ(collect_garbage(true), k_most_checked_files);
}

TEST_F(IncrementalGcTest, LaterCallsRemoveTheRestAlsoBetweenFilesThatAreStillNeeded) {
  create_files(3 * k_most_checked_files);
  const auto remove_99_in_100 = [&](const std::string& name) {
    return !name.ends_with("00") && std::filesystem::remove(directory_ + "/" + name);
  };
  for (int call = 0; call < 10; ++call) collect_some_garbage(directory_, is_ours, remove_99_in_100);
  EXPECT_LT(std::distance(std::filesystem::directory_iterator(directory_), {}), 100);
}

TEST_F(IncrementalGcTest, TheBoundedSamplesOfASeriesReachEveryFileOfALargeDirectory) {
  const int files = k_most_checked_for_items + k_most_checked_files;
  create_files(files);
  std::set<std::string> seen;
  for (int call = 0; call < 1'000'000 && std::ssize(seen) < files; ++call) {
    int checked = 0;
    const auto keep = [&](const std::string& name) {
      seen.insert(name);
      ++checked;
      return false;
    };
    collect_some_garbage(directory_, is_ours, keep, true);
    ASSERT_TRUE(checked == 0 || checked == k_most_checked_for_items) << checked;
  }
  EXPECT_EQ(std::ssize(seen), files);
}

}  // namespace
}  // namespace klock::test
