// SPDX-License-Identifier: MIT
// Tells if systemd has given our service a local store that nobody else can reach.
#pragma once

#include "config/settings.hpp"

namespace klock {

// Reads the mount tables in /proc, but only within a service.
std::optional<StoreDoubt> doubt_of_sandbox(const Settings& settings);

}  // namespace klock
