// SPDX-License-Identifier: MIT
#include "util/threads/sole_use.hpp"

#include <gtest/gtest.h>

namespace klock {
namespace {

void use_in_other_thread(SoleUse::Owner& owner) {
  std::thread([&] { const SoleUse use(owner); }).join();
}

TEST(SoleUse, OneThreadMayNestItsUsesAndAnotherMayFollow) {
  SoleUse::Owner owner;
  {
    const SoleUse outer(owner), inner(owner);
    EXPECT_EQ(owner, std::this_thread::get_id());
  }
  use_in_other_thread(owner);
  EXPECT_EQ(owner, std::thread::id());
}

TEST(SoleUse, ASecondThreadAtTheSameTimeEndsTheProcess) {
  SoleUse::Owner owner;
  const SoleUse use(owner);
  EXPECT_EXIT(use_in_other_thread(owner), testing::ExitedWithCode(70), "two threads use one connection");
}

}  // namespace
}  // namespace klock
