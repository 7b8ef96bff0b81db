// SPDX-License-Identifier: MIT
// One simulation: a store, its clients, the faults that hit them, and the referee.
#pragma once

#include "unit/store/rules/simulation/clients.hpp"

namespace klock::simulation {

class World {
 public:
  // The seed also decides how many clients there are, and which kinds of faults occur.
  World(std::uint64_t seed, Bug bug);
  ~World();

  // Random clients come for a while, in storms of faults with calm between them.
  void start_storms();
  // The same with two writers that hold for long, on a slow and bad network. Their leases often run out.
  void start_duel();
  // No faults, but that many readers hold the lock while as many writers queue up.
  void start_crowd(int count);
  // Runs until all clients have ended, or until `law` is violated; without `law`, until any law is.
  void run(std::optional<Law> law = {});

  const Referee& referee() const { return referee_; }
  const MemoryStore& store() const { return store_; }
  std::uint64_t steps() const { return scheduler_.steps(); }

 private:
  Instant now() const { return scheduler_.now(); }
  void tick();
  void start_client();
  void strike();
  void strike_process();
  void trouble_all();

  Scheduler scheduler_;
  Random& random_;
  MemoryStore store_;
  Referee referee_;
  Network network_;
  const bool deletes_entries_;
  const bool steps_clock_;
  Clients clients_;
  std::uint64_t storm_fault_odds_ = 0;  // see Network::fault_odds
  Instant last_start_{};                // no client and no fault comes after this
  bool is_duel_ = false;
  bool is_over_ = false;
};

}  // namespace klock::simulation
