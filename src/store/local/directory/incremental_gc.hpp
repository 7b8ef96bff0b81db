// SPDX-License-Identifier: MIT
// Garbage collection in small steps: removes some expired files from a directory each time one is added.
#pragma once

#include <functional>
#include <string>
#include <string_view>

namespace klock {

// On average the cost does not grow with the directory: a call stops after a few files that are still needed,
// and only an occasional call checks all files. `collect_garbage` is called for each name that `is_ours`
// accepts, and returns whether it has removed the file. Best effort.
void collect_some_garbage(const std::string& directory, bool (*is_ours)(std::string_view name),
                          const std::function<bool(const std::string& name)>& collect_garbage);

}  // namespace klock
