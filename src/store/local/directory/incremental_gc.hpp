// SPDX-License-Identifier: MIT
#pragma once

#include <functional>
#include <string>
#include <string_view>

namespace klock {

// Clears expired files out of a directory, for a caller that has just added one. On average the cost does not
// grow with the directory: it stops after a few files that are still needed, and only now and then looks at
// all. `sweep` gets each name that `is_ours`, and returns whether it has removed the file. Best effort.
void collect_some_garbage(const std::string& directory, bool (*is_ours)(std::string_view name),
                          const std::function<bool(const std::string& name)>& collect_garbage);

}  // namespace klock
