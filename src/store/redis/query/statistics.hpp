// SPDX-License-Identifier: MIT
// Reads the statistics that count() in scripts/log.lua writes.
#pragma once

#include "lease/statistics.hpp"
#include "store/redis/client/client.hpp"

#include <string>
#include <vector>

namespace klock::redis {

struct Counted {
  std::vector<GroupStatistics> groups;  // sorted by name
  // The open holds (scripts/open.lua) whose leases seem to have ended, each as its `expired` event.
  std::vector<Event> overdue;
};

// Reads the statistics of all groups of the prefix. Blocks until the deadline at most.
Io<Counted> read_statistics(Client& client, const std::string& prefix, Instant deadline, Interrupt interrupt);

// The name of the field that the statistics have for the hold of `event` while it is open (scripts/open.lua).
std::string open_field(const Event& event);

// Parses the hash of one group, as HGETALL returns it.
GroupStatistics parse_statistics(const Reply& hash);

}  // namespace klock::redis
