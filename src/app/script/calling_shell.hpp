// SPDX-License-Identifier: MIT
// Finds the shell that has called `klock acquire`, and that therefore owns the hold.
#pragma once

#include "proc/process_handle.hpp"

namespace klock {

// Returns the process that will presumably evaluate our output. A script's hold ends with that process: see
// "Which shell owns a hold" in klock-acquire(1). If the output goes to a file or a terminal, that is our
// parent, not counting wrappers such as timeout(1) and sudo(8). If it goes to a pipe that the script has
// inherited, as under cron, it is the script. Blocks like find_output_reader(). Errors: usage if there is
// no such process, or it cannot be seen from here; else system.
Result<ProcessHandle> calling_shell();

}  // namespace klock
