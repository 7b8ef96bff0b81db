// SPDX-License-Identifier: MIT
// Where the default local store keeps the data that must survive a reboot: log, statistics and markers.
#pragma once

#include <string>

namespace klock {

// Returns /var/lib/klock for root, and $XDG_STATE_HOME/klock (by default ~/.local/state/klock) for other
// users. Returns "" if neither XDG_STATE_HOME nor HOME is an absolute path.
std::string state_directory();

// Creates the directory `path` for this user alone, and its missing parents. On false, errno has the reason.
bool make_private_directories(const std::string& path);

}  // namespace klock
