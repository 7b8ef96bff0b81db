// SPDX-License-Identifier: MIT
#pragma once

#include "lease/diagnosis.hpp"
#include "store/redis/client/route.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace klock::redis {

// How the server answered to some requests in a row.
struct Contact {
  std::vector<Duration> round_trips;
  // The server's wall clock minus this host's, from the fastest answer, and the possible error: half its
  // round trip. nullopt: the server refuses TIME.
  struct Clock {
    Duration ahead{};
    Duration doubt{};
  };
  std::optional<Clock> clock;
  bool knows_time = true;  // the server has the command TIME
};

// Pure.
Finding judge_round_trips(std::vector<Duration> samples, Duration ttl);
Finding judge_clock(const std::optional<Contact::Clock>& clock);

// Merges the findings of several servers by subject. Keeps every finding that is not OK; if all are OK, keeps
// the first. The longest failover is always kept. Pure.
struct ServerFindings {
  std::string server;  // "host:port"
  std::vector<Finding> findings;
};
std::vector<Finding> merge_findings(const std::vector<ServerFindings>& servers);

// LockStore::examine.
Io<std::vector<Finding>> examine(const Topology& topology, const std::string& prefix, Duration ttl,
                                 Instant deadline, Interrupt interrupt);

}  // namespace klock::redis
