// SPDX-License-Identifier: MIT
// Lists the variables and files that lie where klock's settings do, but that klock does not read. The lists
// are sorted, and have only names, as a value may be a secret.
#pragma once

#include "config/settings.hpp"

#include <string>
#include <vector>

namespace klock {

// The KLOCK_* variables that klock neither reads nor sets. With PostgreSQL also the PG* variables, which psql
// would read.
std::vector<std::string> unread_variables(const Settings& settings);

// The paths in the system's and the user's configuration folder that no setting names. Blocking: reads those
// folders.
std::vector<std::string> unread_files(const RawValues& flags, const Settings& settings);

}  // namespace klock
