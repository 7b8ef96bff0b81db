// SPDX-License-Identifier: MIT
// Garbage collection in small steps: removes some expired files from a directory each time one is added.
#pragma once

#include <functional>
#include <string>
#include <string_view>

namespace klock {

// On average the cost does not grow with the directory: a call stops after a few files that are still needed,
// and only an occasional call checks all files. `collect_garbage` is called for each name that `is_ours`
// accepts, and returns whether it has removed the file. `in_series` leaves out all but the occasional calls,
// as the others would check the same files again and again. Best effort.
void collect_some_garbage(const std::string& directory, bool (*is_ours)(std::string_view name),
                          const std::function<bool(const std::string& name)>& collect_garbage,
                          bool in_series = false);

}  // namespace klock
