// SPDX-License-Identifier: MIT
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace klock {

// Absolute, with symbolic links resolved as far as the path exists on this host.
std::string real_path(const std::string& path);

// The name of the lock that stands for a file in the store: "flock:/run/lock/my%20job". It is a valid lock
// name for any real path. Hosts exclude each other only while they agree on it, so it must never change.
std::string flock_name(std::string_view path);

// The reverse. nullopt: `name` is no such name, or it was shortened.
std::optional<std::string> flock_path(std::string_view name);

}  // namespace klock
