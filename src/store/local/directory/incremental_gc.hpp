// SPDX-License-Identifier: MIT
// Garbage collection in small steps: removes some expired files from a directory each time one is added.
#pragma once

#include <functional>
#include <string>
#include <string_view>

namespace klock {

// The caller may hold a lock, which others then wait for.
inline constexpr int k_most_checked_files = 1000;
// Reading all names takes longer with each item of a batch, so a series checks more files, and less often.
inline constexpr int k_most_checked_for_items = 20'000;

// Calls `collect_garbage` for at most k_most_checked_files names that `is_ours` accepts; that function
// returns whether it has removed the file. Most calls choose among the directory's first files, and stop once
// they have kept a few more than they have removed. An occasional call is thorough: it reads all names, and
// checks a full sample. `is_item` leaves out all but the thorough calls, as the others would check the same
// files again and again, and has its own limit. Best effort.
void collect_some_garbage(const std::string& directory, bool (*is_ours)(std::string_view name),
                          const std::function<bool(const std::string& name)>& collect_garbage,
                          bool is_item = false);

}  // namespace klock
