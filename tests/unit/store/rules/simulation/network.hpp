// SPDX-License-Identifier: MIT
// The way from the simulated processes to the store. A request and its reply are steps of their own, and each
// may be late or lost. A request may arrive after its sender has given up.
#pragma once

#include "unit/store/rules/simulation/referee.hpp"

namespace klock::simulation {

struct Network {
  Scheduler& scheduler;
  MemoryStore& store;
  Referee& referee;

  Duration latency{};            // the most that a message takes without a fault
  std::uint64_t fault_odds = 0;  // a fault hits one message or wake-up in this many; 0: none
  bool is_pooled = false;        // nobody can listen
  Instant down_until{};          // until then the store refuses requests

  // What wakes the connection that listens for an entry, by the entry's id.
  std::map<std::string, std::function<void()>> listeners = {};
};

// A connection for the current process.
std::unique_ptr<rules::Backend> connect(Network& network);

}  // namespace klock::simulation
