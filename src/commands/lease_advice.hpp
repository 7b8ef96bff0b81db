// SPDX-License-Identifier: MIT
// The hints of messages about a lease that cannot be renewed.
#pragma once

#include "config/settings.hpp"

#include <string>

namespace klock {

// "trying again; if that fails, WHAT in 4.9s", for what will happen at `when`.
std::string describe_countdown(const std::string& what, Instant when);

// For work that an outage has stopped: which outage the lease survives, and a longer --ttl to use.
std::string advise_longer_lease(const Settings& settings);

}  // namespace klock
