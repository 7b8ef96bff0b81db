// SPDX-License-Identifier: MIT
// Batches in virtual time. KLOCK_SIMULATION_SEED repeats one of the seeded scenes.
#include "unit/app/simulation/simulated_invocation.hpp"
#include "util/exit_status.hpp"

#include <gtest/gtest.h>

#include <sys/wait.h>

#include <deque>

namespace klock::simulation {
namespace {

using std::chrono::seconds;

struct Simulation {
  Simulation(Scene scene, unsigned seed) : world(std::move(scene), seed) {
    for (std::size_t i = 0; i < world.scene.invocations; ++i) invocations.emplace_back(world, i);
    if (world.scene.signal_at != Duration::max())
      world.at(world.start + world.scene.signal_at, [this] { invocations.front().send_signal(); });
    while (!testing::Test::HasFailure() && world.step())
      EXPECT_LT(world.now - world.start, std::chrono::hours(1)) << "an invocation does not end";
  }
  const World::Work& work_of(ItemIndex item) {
    return world.works[invocations.front().batch().lock_of(item).key];
  }
  int status() const { return WEXITSTATUS(invocations.front().wait_status().value_or(-1)); }

  World world;
  std::deque<SimulatedInvocation> invocations;
};

Scene seeded_scene(unsigned seed) {
  std::mt19937 random(seed);
  const auto one_of = [&](std::initializer_list<unsigned> values) {
    return values.begin()[random() % values.size()];
  };
  Scene scene{random() % 120, one_of({1, 1, 2, 4}), {one_of({1, 1, 2, 12}), one_of({1, 1, 7})}};
  if (random() % 4 == 0) scene.limits.most_failures = 1 + random() % 4;
  scene.limits.flushes = random() % 4 != 0;
  scene.round_trip = Milliseconds(one_of({0, 2, 20, 300}));
  scene.longest_command = Milliseconds(one_of({1, 50, 1000, 5000}));
  scene.flush_time = Milliseconds(one_of({1, 1, 200, 3000}));
  scene.failing_percent = one_of({0, 0, 2, 30});
  scene.lost_reply_percent = one_of({0, 0, 10});
  scene.outage_from = Milliseconds(random() % 3000);
  scene.outage_for = Milliseconds(one_of({0, 0, 500, 5000, 60'000}));
  if (random() % 5 == 0) scene.signal_at = Milliseconds(random() % 5000);
  scene.limits.retries = one_of({0, 0, 1, 3});
  scene.limits.retry_delay = Milliseconds(one_of({0, 30, 1000}));
  scene.limits.delay = Milliseconds(one_of({0, 0, 0, 3, 100, 1500}));
  return scene;
}

void check_invocation(Simulation& simulation, SimulatedInvocation& invocation) {
  const Scene& scene = simulation.world.scene;
  ASSERT_TRUE(invocation.wait_status()) << "an invocation waits for nothing";
  const ItemCounts counts = invocation.counts();
  EXPECT_EQ(counts.running, 0U);
  EXPECT_EQ(counts.done_here + counts.failed_here, invocation.starts().size());
  if (invocation.wait_status() == 0) {
    EXPECT_EQ(counts.done, scene.items);
  }
  if (scene.invocations == 1) {
    EXPECT_TRUE(std::ranges::is_sorted(invocation.starts()));
  }
}

void check_end(Simulation& simulation) {
  const Scene& scene = simulation.world.scene;
  bool lacks_marks = false, is_any_done = false;
  for (SimulatedInvocation& invocation : simulation.invocations) {
    check_invocation(simulation, invocation);
    lacks_marks |= invocation.lacks_marks();
    is_any_done |= invocation.wait_status() == 0;
  }
  const bool is_disturbed = simulation.world.has_long_outage() || scene.signal_at != Duration::max();
  EXPECT_TRUE(!lacks_marks || scene.signal_at != Duration::max()) << "only a signal ends the wait for a mark";
  for (ItemIndex item = 0; item < scene.items; ++item) {
    const World::Work& work = simulation.work_of(item);
    EXPECT_TRUE(work.is_marked || (!is_any_done && (work.owed_by.empty() || lacks_marks))) << item;
    EXPECT_TRUE(work.starts > 0 || is_disturbed || scene.limits.most_failures) << item << " has had no turn";
    const std::string key = simulation.invocations.front().batch().lock_of(item).key;
    EXPECT_TRUE(simulation.world.locks[key].token.empty() || is_disturbed) << item << " is not released";
  }
}

TEST(BatchSimulation, TheRulesOfABatchHoldWithLostRepliesOutagesFailuresAndSignals) {
  const char* const chosen = std::getenv("KLOCK_SIMULATION_SEED");
  const auto first = static_cast<unsigned>(chosen != nullptr ? std::stoul(chosen) : 0);
  for (unsigned seed = first; seed < (chosen != nullptr ? first + 1 : 500) && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    Simulation simulation(seeded_scene(seed), seed);
    if (!HasFailure()) check_end(simulation);
  }
}

// One item, whose first release gets no reply. `meanwhile` acts on the store.
Scene scene_with_lost_release(bool release_arrives,
                              std::function<void(World&, World::Lock&)> meanwhile = {}) {
  Scene scene{.items = 1, .limits = {.flushes = false}, .longest_command = Milliseconds(100)};
  scene.loses_release = [=, is_first = true](World& world, const std::string& lock, bool& arrives) mutable {
    if (!std::exchange(is_first, false)) return false;
    arrives = release_arrives;
    if (meanwhile) meanwhile(world, world.locks[lock]);
    return true;
  };
  return scene;
}

TEST(BatchSimulation, AnItemWhoseReleaseGetsNoReplyIsDoneOnce) {
  const auto forget = [](World&, World::Lock& lock) { lock = {}; };
  for (const Scene& scene : {scene_with_lost_release(true), scene_with_lost_release(false),
                             scene_with_lost_release(false, forget)}) {
    Simulation simulation(scene, 1);
    EXPECT_EQ(simulation.status(), 0);
    EXPECT_TRUE(simulation.work_of(0).is_marked);
    EXPECT_EQ(simulation.work_of(0).starts, 1);
  }
}

TEST(BatchSimulation, AfterALostReplyOnlyAHolderThatCameDuringTheCommandCostsTheMark) {
  for (const bool came_early : {true, false}) {
    const auto take_over = [=](World& world, World::Lock& lock) {
      lock = {std::string(32, 'z'), came_early ? lock.fence + 1 : world.fence_at(world.now) + 1,
              world.now + seconds(30)};
    };
    Simulation simulation(scene_with_lost_release(false, take_over), 1);
    EXPECT_EQ(simulation.status(), came_early ? k_exit_item_failed : 0);
    EXPECT_EQ(simulation.work_of(0).is_marked, !came_early);
  }
}

// About 3 Mbit/s and 1 Mbit/s.
TEST(BatchSimulation, OnANarrowLinkEachFinishedItemKeepsItsLockThroughASlowFlush) {
  for (const auto& [ttl, per_lock] :
       {std::pair(seconds(15), 1500), {seconds(15), 4500}, {seconds(120), 4500}})
    for (const ScheduleLimits& limits : {ScheduleLimits{1, 100}, {8, 1000}, {16, 1}}) {
      SCOPED_TRACE(testing::Message() << ttl.count() << " s, " << per_lock << " us, -n" << limits.max_args);
      Simulation simulation({.items = 4000,
                             .limits = limits,
                             .ttl = ttl,
                             .round_trip = Milliseconds(20),
                             .time_per_lock = std::chrono::microseconds(per_lock),
                             .longest_command = Milliseconds(10),
                             .flush_time = seconds(20)},
                            1);
      ASSERT_FALSE(HasFailure());
      check_end(simulation);
      EXPECT_EQ(simulation.status(), 0);
    }
}

TEST(BatchSimulation, ShortItemsRunAtTheirOwnRateOnADistantStore) {
  Simulation simulation({.items = 3000, .round_trip = Milliseconds(20), .longest_command = Milliseconds(4)},
                        1);
  EXPECT_EQ(simulation.status(), 0);
  EXPECT_LT(simulation.invocations.front().ended_at() - simulation.world.start, seconds(8));
}

}  // namespace
}  // namespace klock::simulation
