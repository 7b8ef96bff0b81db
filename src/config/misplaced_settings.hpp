// SPDX-License-Identifier: MIT
// Finds settings that a user has put where klock does not look: in a variable or a file whose name is a good
// guess. They are never read, because that could move the locks of an existing job to another store.
#pragma once

#include "config/settings.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace klock {

// Returns a warning for each such place, unless `values`, from collect_values(), has the setting anyway.
// Variables count only for the subcommands that take a lock, and for doctor. Reads the environment, and tests
// whether a few files exist.
std::vector<std::string> misplaced_settings(const RawValues& values, std::string_view subcommand);

// Whether a line of the file gives the URL of a server, as a key or as a variable. Reads only a regular file.
bool names_a_server(const std::string& path);

}  // namespace klock
