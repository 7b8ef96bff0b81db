// SPDX-License-Identifier: MIT
#pragma once

#include <string>

namespace klock {

// The directory for data that must survive a reboot, if the lock directory is the default one: /var/lib/klock
// for root, $XDG_STATE_HOME/klock (~/.local/state) for others. "": HOME is not set.
std::string state_directory();

// Makes the directory `path`, and those above it that are missing, for this user alone. False: see errno.
bool make_private_directories(const std::string& path);

}  // namespace klock
