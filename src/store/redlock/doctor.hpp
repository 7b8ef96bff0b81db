// SPDX-License-Identifier: MIT
// The findings of `klock doctor` that are special to a Redlock. All functions are pure.
#pragma once

#include "lease/diagnosis.hpp"
#include "store/redis/doctor/doctor.hpp"

#include <cstddef>
#include <string>
#include <vector>

namespace klock::redlock {

// Adapts one server's "restart" and "persistence" findings to a Redlock. A server that restarts without its
// votes may give them to somebody else while the lease still runs. So the server must either stay away for
// one lease ("delayed restarts" in the description of the Redlock algorithm), or lose nothing (appendfsync
// always).
std::vector<Finding> explain_restart(std::vector<Finding> findings);

// Adapts the "scripts" findings to a Redlock, where voting needs scripts: the servers that answer and allow
// scripts may be too few for a majority. `configured` is the number of servers in the URL.
void explain_scripts(std::vector<redis::ServerFindings>& servers, std::size_t configured);

// Reports each server that the URL lists under several names, and that therefore has several votes.
std::vector<Finding> judge_names(const std::vector<redis::ServerFindings>& servers);

// Reports how many of the servers answer, as a warning if some are missing or the number of servers is even.
// `missing` has a text "host:port: why" for each server that does not answer; the caller has made sure that a
// majority does answer.
Finding judge_majority(std::size_t servers, const std::vector<std::string>& missing);

}  // namespace klock::redlock
