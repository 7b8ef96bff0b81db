// SPDX-License-Identifier: MIT
#pragma once

#include "lease/diagnosis.hpp"
#include "store/redis/doctor/doctor.hpp"

#include <cstddef>
#include <string>
#include <vector>

namespace klock::redlock {

// Adapts one server's "restart" and "persistence" findings to a Redlock. A server that comes back without its
// votes may give them to somebody else while the lease still runs: it has to stay away for one lease first
// ("delayed restarts" in the description of the Redlock algorithm), or to lose nothing (appendfsync always).
// Pure.
std::vector<Finding> explain_restart(std::vector<Finding> findings);

// Adapts the "scripts" findings to a Redlock, where voting needs scripts: the servers that answer and allow
// scripts may be too few for a majority. `configured`: the number of servers. Pure.
void explain_scripts(std::vector<redis::ServerFindings>& servers, std::size_t configured);

// Servers that are named more than once, under several names, and so have several votes. Pure.
std::vector<Finding> judge_names(const std::vector<redis::ServerFindings>& servers);

// How many of the servers answer. `missing`: "host:port: why" of those that don't; fewer than a majority.
// Pure.
Finding judge_majority(std::size_t servers, const std::vector<std::string>& missing);

}  // namespace klock::redlock
