// SPDX-License-Identifier: MIT
// The texts about a lease in trouble that `run` and the keeper share.
#pragma once

#include "config/settings.hpp"

#include <string>

namespace klock {

inline constexpr char k_reclaimed_text[] =
    "its record was missing from the store and has been restored; no klock held it in between";

// "trying again; if that fails, WHAT in 4.9s", for what will happen at `when`.
std::string describe_countdown(const std::string& what, Instant when);

// For work that an outage has stopped: which outage the lease survives, and a longer --ttl to use.
std::string advise_longer_lease(const Settings& settings);

}  // namespace klock
