// SPDX-License-Identifier: MIT
// The checks of `klock doctor` for the Redis store: asks the servers, and collects the findings.
#pragma once

#include "lease/diagnosis.hpp"
#include "store/redis/client/route.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace klock::redis {

// The measurements from a series of requests to one server.
struct Contact {
  std::vector<Duration> round_trips;
  // `ahead` is the server's wall clock minus this host's, taken from the fastest answer. `uncertainty` is the
  // possible error of `ahead`: half of that answer's round trip.
  struct Clock {
    Duration ahead{};
    Duration uncertainty{};
  };
  // nullopt: the server refuses TIME.
  std::optional<Clock> clock;
  bool knows_time = true;  // the server has the command TIME
};

// These two functions turn the measurements into findings, and do no I/O.
Finding judge_round_trips(std::vector<Duration> samples, Duration ttl);
Finding judge_clock(const std::optional<Contact::Clock>& clock);

struct ServerFindings {
  std::string server;  // "host:port"
  std::vector<Finding> findings;
};
// Merges the findings of several servers by subject. For each subject it keeps every finding that is not OK,
// or the first finding if all are OK. The finding with the longest Finding::failover is always kept. Does no
// I/O.
std::vector<Finding> merge_findings(const std::vector<ServerFindings>& servers);

// Implements Diagnostics::examine().
Io<std::vector<Finding>> examine(const Topology& topology, const std::string& prefix, Duration ttl,
                                 Instant deadline, Interrupt interrupt);

}  // namespace klock::redis
