// SPDX-License-Identifier: MIT
// Tells if systemd has given our service a local store that nobody else can reach.
#pragma once

#include <string>

namespace klock {

// `directory` is that of a local URL, or empty for the default store. Returns a warning without its advice,
// or "". Reads the mount tables in /proc, but only within a service.
std::string warning_of_sandbox(const std::string& directory);

}  // namespace klock
