// SPDX-License-Identifier: MIT
// How messages name processes. These functions read /proc.
#pragma once

#include "proc/process_facts.hpp"

#include <string>
#include <vector>

namespace klock {

// Returns "process PID (NAME)", or only the pid if /proc hides the name.
std::string name_process(pid_t pid);
// Says that `processes` go on without the lock, and names the first few. The list must not be empty, and may
// have duplicates.
std::string describe_survivors(const std::vector<ProcessFacts>& processes);

}  // namespace klock
