// SPDX-License-Identifier: MIT
#pragma once

#include <string>

namespace klock {

// Where what has to outlast a reboot lies: for a default lock directory /var/lib/klock, or
// $XDG_STATE_HOME/klock (~/.local/state) of other users than root; "": nowhere, as HOME is not set.
std::string state_directory();

// Makes the directory `path`, and those above it that are missing, for this user alone. False: see errno.
bool make_private_directories(const std::string& path);

}  // namespace klock
