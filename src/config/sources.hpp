// SPDX-License-Identifier: MIT
// Collects the raw values of settings from flags, the environment and files.
#pragma once

#include "config/settings.hpp"

namespace klock {

inline constexpr const char* k_file_in_home = "/.config/klock/klock.toml";

// Returns every value that was given, each from its source of highest priority: `flags`, then the
// environment, then the files. Errors: usage (--config), config. Blocking: reads files only.
Result<RawValues> collect_values(const RawValues& flags);

// The configuration files that collect_values() looks for.
std::vector<std::string> config_paths(const RawValues& flags);
// The same if no file is named: the system's file, and the user's or "".
std::vector<std::string> usual_config_paths();

// Tells of a usual file that klock skips or cannot see, and that may have given other locks than `values` do.
// klock skips a file if another is named, or if HOME or XDG_CONFIG_HOME leads elsewhere than /etc/passwd.
// Blocking: reads files only.
std::optional<StoreDoubt> doubt_of_skipped_files(const RawValues& values);

}  // namespace klock
