// SPDX-License-Identifier: MIT
// Waits for the processes that are left when the work under a lock has ended. Nothing here sends a signal.
#pragma once

#include "proc/process_facts.hpp"

#include <functional>

namespace klock {

using ProcessSearch = std::function<std::vector<ProcessFacts>()>;

// Leaves out each klock, guard and keeper, and their descendants, as those have a hold of their own. The
// command of a klock stays in if `is_unrelated` is given, and is true for the pid of that klock.
std::vector<ProcessFacts> outside_inner_runs(std::vector<ProcessFacts> processes,
                                             bool (*is_unrelated)(pid_t) = nullptr);

// Waits up to `time` for the processes that `search` finds to end, and returns the rest. When the last
// process has ended, the search is repeated, as that process may have a successor. A successor that is found
// after the time counts even if it has ended meanwhile.
std::vector<ProcessFacts> lasting_processes(const ProcessSearch& search, Duration time = k_time_to_end);

inline constexpr Duration k_time_for_tail = std::chrono::seconds(2);

// Waits up to `time` while `search` finds the tail of a pipeline, like the `upload` of `dump | tee
// >(upload)`. A tail reads a pipe that nobody writes to any more, other than the work's `own_input`. A
// process is no tail if `starter` has put it into the background, under nohup(1) or into another session.
void await_tails(const ProcessSearch& search, const ProcessFacts& starter, ino_t own_input,
                 Duration time = k_time_for_tail);

}  // namespace klock
