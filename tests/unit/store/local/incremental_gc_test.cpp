// SPDX-License-Identifier: MIT
#include "store/local/directory/incremental_gc.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

namespace klock::test {
namespace {

class IncrementalGcTest : public ::testing::Test {
 protected:
  static constexpr int k_files = 1000;

  void SetUp() override {
    ASSERT_NE(mkdtemp(directory_.data()), nullptr);
    for (int i = 0; i < k_files; ++i) std::ofstream(directory_ + "/file-" + std::to_string(i)).flush();
  }
  void TearDown() override { std::filesystem::remove_all(directory_); }

  // Returns how many files it has looked at.
  int collect_garbage(bool expired) const {
    int seen = 0;
    collect_some_garbage(
        directory_, [](std::string_view name) { return name.starts_with("file-"); },
        [&](const std::string&) {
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

}  // namespace
}  // namespace klock::test
