// SPDX-License-Identifier: MIT
#include "app/locking/pool.hpp"

#include "support/fake_store.hpp"

#include <gtest/gtest.h>

namespace klock {
namespace {

// Takes an item of a pool of 256, in which rivals are faster at the first `contested` items. Returns the
// items in the order in which they were tried.
std::vector<int> tried_items(std::size_t contested) {
  LockRequest request;
  request.name = "pool";
  for (int item = 0; item < 256; ++item) request.items.push_back(std::to_string(item));
  const auto pool = *Pool::make(request, Settings{});
  test::FakeStore store;
  for (const LockName& item : std::span(pool->items()).first(contested))
    store.prepare[item.key] = [](test::FakeSession& session, int) {
      session.attempts = {[](Instant, Interrupt) { return Busy{}; }};
    };
  const auto end = pool->acquire(store, {})->attempt(false, BootClock::now() + std::chrono::minutes(1), {});
  EXPECT_TRUE(end && std::holds_alternative<Lease>(*end));
  std::vector<int> items;
  for (const std::string& key : store.order) items.push_back(std::stoi(key.substr(key.rfind(':') + 1)));
  return items;
}

TEST(Pool, ARunWithFewRivalsKeepsToTheOrderOfTheList) {
  EXPECT_EQ(tried_items(0), std::vector{0});
  EXPECT_EQ(tried_items(1).back(), 1);
}

// Three in four random tries succeed, so 64 misses cannot be chance.
TEST(Pool, ARunInACrowdDoesNotCollideAtOneItemAfterTheOther) {
  EXPECT_LT(tried_items(64).size(), 64U);
}

TEST(Pool, ARunInACrowdStillFindsTheLastFreeItem) {
  EXPECT_EQ(tried_items(255).back(), 255);
}

}  // namespace
}  // namespace klock
