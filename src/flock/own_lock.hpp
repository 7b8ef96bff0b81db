// SPDX-License-Identifier: MIT
#pragma once

#include <string>

namespace klock {

// Whether a wait for the lock on `file` (FileLock::file) could never end, because our own caller holds it and
// waits for us. False in case of doubt. Reads /proc.
bool is_held_by_caller(const std::string& file, bool want_shared);

}  // namespace klock
