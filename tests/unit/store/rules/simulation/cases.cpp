// SPDX-License-Identifier: MIT
// The rules of a lock under a deterministic simulation; referee.hpp says what is checked.
//
//   KLOCK_SIMULATION_SEED=N   the first seed (default 1); a failure prints its own
//   KLOCK_SIMULATION_STEPS=N  goes on to further seeds until so many steps are done
#include "store/rules/record_text.hpp"
#include "unit/store/rules/simulation/world.hpp"

#include <gtest/gtest.h>

#include <cstdlib>
#include <iostream>
#include <set>
#include <sstream>

namespace klock::simulation {
namespace {

#ifdef KLOCK_SANITIZED
constexpr std::uint64_t k_steps = 50'000;
constexpr int k_crowd = 20;
#else
constexpr std::uint64_t k_steps = 1'000'000;
constexpr int k_crowd = 100;
#endif

std::uint64_t from_environment(const char* name, std::uint64_t otherwise) {
  const char* const text = std::getenv(name);
  return text != nullptr ? std::stoull(text) : otherwise;
}

// The violations, the events of the clients that they name, the end of the log, and the record.
std::string account_of(const World& world) {
  std::ostringstream text;
  for (const auto& [law, what] : world.referee().violations()) text << law_name(law) << ", " << what << " \n";
  const std::string violations = text.str();
  const std::vector<Event>& log = world.store().log();
  for (std::size_t i = 0; i < log.size(); ++i) {
    const Event& event = log[i];
    if (i + 12 < log.size() && violations.find(' ' + event.id + ' ') == std::string::npos) continue;
    text << "  " << event.wall_us << ' ' << event.id << ' ' << event_name(event.kind) << ' '
         << mode_name(event.mode) << (event.result_only ? " (only the result) " : " ") << event.reason
         << '\n';
  }
  text << "the record at " << world.store().now().count() << ":\n";
  for (const rules::Entry* entry : world.store().entries())
    text << "  until " << entry->expires.count() << ": " << rules::entry_text(*entry) << '\n';
  return text.str();
}

TEST(Simulation, NoLawIsViolated) {
  const std::uint64_t first = from_environment("KLOCK_SIMULATION_SEED", 1);
  const std::uint64_t enough = from_environment("KLOCK_SIMULATION_STEPS", k_steps);
  std::uint64_t seed = first;
  std::uint64_t steps = 0;
  std::set<EventKind> kinds;
  std::size_t holds = 0;
  for (; steps < enough; ++seed) {
    World world(seed, Bug::none);
    if (seed % 4 == 0)
      world.start_duel();
    else
      world.start_storms();
    world.run();
    EXPECT_TRUE(world.referee().violations().empty())
        << "again: KLOCK_SIMULATION_SEED=" << seed << " KLOCK_SIMULATION_STEPS=1\n"
        << account_of(world);
    steps += world.steps();
    holds += world.referee().holds();
    for (const Event& event : world.store().log()) kinds.insert(event.kind);
  }
  std::cout << "seeds " << first << " to " << seed - 1 << ": " << steps << " steps, " << holds << " holds\n";
  if (enough < k_steps) return;
  // A simulation in which little happens would pass too.
  for (int kind = 0; kind <= static_cast<int>(EventKind::expired); ++kind)
    EXPECT_TRUE(kinds.contains(static_cast<EventKind>(kind))) << event_name(static_cast<EventKind>(kind));
}

TEST(Simulation, ACrowdDefeatsNoRenewal) {
  World world(from_environment("KLOCK_SIMULATION_SEED", 1), Bug::none);
  world.start_crowd(k_crowd);
  world.run();
  EXPECT_TRUE(world.referee().violations().empty()) << account_of(world);
  EXPECT_EQ(world.referee().holds(), std::size_t{2} * k_crowd);
}

TEST(Simulation, TheSameSeedGivesTheSameRun) {
  const auto run = [](std::uint64_t seed) {
    World world(seed, Bug::none);
    world.start_storms();
    world.run();
    return std::to_string(world.steps()) + account_of(world);
  };
  const std::string first = run(1);
  EXPECT_EQ(run(1), first);
  EXPECT_NE(run(2), first);
}

struct PlantedBug {
  const char* name;
  Bug bug;
  Law broken;
  void (World::*start)() = &World::start_storms;
};

class SimulationFinds : public testing::TestWithParam<PlantedBug> {};

TEST_P(SimulationFinds, TheBug) {
  constexpr std::uint64_t k_most_seeds = 5000;
  const PlantedBug& planted = GetParam();
  for (std::uint64_t seed = 1; seed <= k_most_seeds; ++seed) {
    World world(seed, planted.bug);
    (world.*planted.start)();
    world.run(planted.broken);
    if (world.referee().violations().contains(planted.broken)) return;
  }
  FAIL() << "no seed violates the law of " << law_name(planted.broken);
}

INSTANTIATE_TEST_SUITE_P(
    , SimulationFinds,
    testing::Values(PlantedBug{"IgnoredVersion", Bug::ignores_version, Law::exclusion},
                    PlantedBug{"IgnoredExpiry", Bug::ignores_expiry, Law::exclusion, &World::start_duel},
                    PlantedBug{"IgnoredDurability", Bug::ignores_durability, Law::exclusion},
                    PlantedBug{"RenewalThatCanLose", Bug::renewal_needs_version, Law::renewal},
                    PlantedBug{"LoggedConflict", Bug::logs_conflicts, Law::log},
                    PlantedBug{"ReaderBesideWriter", Bug::admits_readers_to_writer, Law::exclusion},
                    PlantedBug{"ExtraSlot", Bug::admits_extra_slot, Law::exclusion},
                    PlantedBug{"LateDeadline", Bug::deadline_from_reply, Law::exclusion, &World::start_duel},
                    PlantedBug{"FenceFromClock", Bug::fence_from_clock, Law::fence},
                    PlantedBug{"RestoredStaleHold", Bug::restores_any_hold, Law::fence},
                    PlantedBug{"IgnoredMark", Bug::ignores_mark, Law::once},
                    PlantedBug{"IgnoredQueue", Bug::ignores_queue, Law::order},
                    PlantedBug{"EndlessTurn", Bug::waits_for_the_dead, Law::progress}),
    [](const auto& tested) { return std::string(tested.param.name); });

}  // namespace
}  // namespace klock::simulation
