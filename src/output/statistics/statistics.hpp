// SPDX-License-Identifier: MIT
// Formats the output of `klock stats`: as text, as JSON or for Prometheus.
#pragma once

#include "lease/statistics.hpp"

#include <string>
#include <vector>

namespace klock {

// Text for people. Each group gets its counts, its times with a small chart, and advice. Safe for a terminal.
std::string statistics_text(const std::vector<GroupStatistics>& groups);

// A JSON array with one object for each group.
std::string statistics_json(const std::vector<GroupStatistics>& groups);

// The text exposition format of Prometheus, version 0.0.4, as node_exporter's textfile collector reads it.
// Source: Prometheus documentation, "Exposition formats". `store` becomes a label of every series. Without
// `activities` the gauges of holds and waiters are left out.
std::string statistics_prometheus(const std::vector<GroupStatistics>& groups, const std::string& store,
                                  const std::optional<Activities>& activities = std::nullopt);

// The output of --expect: a line for each group that has had no success within the last `period`, or "" if
// there is no such group. Safe for a terminal.
std::string missed_successes(const std::vector<GroupStatistics>& groups, Milliseconds period,
                             const std::string& store);

// Returns advice on --ttl, --max-hold and --wait: a sentence for each problem that the group's figures show.
// The result may be empty.
std::vector<std::string> advice_for(const GroupStatistics& group);

}  // namespace klock
