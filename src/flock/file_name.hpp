// SPDX-License-Identifier: MIT
// Converts between the path of a file and the name of its `klock flock` lock in the store.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace klock {

// Returns `path` as an absolute path, with symbolic links resolved as far as the path exists on this host. A
// relative path is returned unchanged if the working directory cannot be found.
std::string real_path(const std::string& path);

// The name of the lock that stands for a file in the store: "flock:/run/lock/my%20job". A name that would be
// too long is shortened with a digest, so any real path gives a valid lock name. Hosts exclude each other
// only if they compute the same name, so this encoding must never change.
std::string flock_name(std::string_view path);

// The inverse of flock_name(). Returns nullopt if `name` is not a file's lock name, or was shortened.
std::optional<std::string> flock_path(std::string_view name);

}  // namespace klock
