// SPDX-License-Identifier: MIT
#pragma once

#include "lease/statistics.hpp"
#include "store/redis/client/client.hpp"

#include <string>
#include <vector>

namespace klock::redis {

struct Counted {
  std::vector<GroupStatistics> groups;  // sorted
  // The open holds (scripts/open.lua) whose leases seem to have ended, each as its `expired` event.
  std::vector<Event> overdue;
};

// Reads what the scripts count (count() in scripts/log.lua).
Io<Counted> read_statistics(Client& client, const std::string& prefix, Instant deadline, Interrupt interrupt);

// The field of an open hold.
std::string open_field(const Event& event);

// From the hash of one group, as HGETALL gives it.
GroupStatistics parse_statistics(const Reply& hash);

}  // namespace klock::redis
