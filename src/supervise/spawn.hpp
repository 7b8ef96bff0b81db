// SPDX-License-Identifier: MIT
// Starts the command's process. Only the guard uses this.
#pragma once

#include "supervise/dead_mans_switch.hpp"
#include "supervise/guard_ipc.hpp"

#include <string>
#include <vector>

namespace klock {

struct Program {
  const std::vector<std::string>& argv;
  const std::string& path;
  int output_fd = -1;          // if set, a descriptor above 2 for its stdout and stderr
  bool reads_nothing = false;  // its stdin is /dev/null
};

// Runs `program` as a child of the calling process, in process group `group`
// (0: a new group), with the variables of `shared.environment` added to ours. Returns 0, or the errno of the
// fork or exec. The child's pid is in `shared.command` (0 after a failure). As with execvp(3), a file of no
// known format is given to /bin/sh. A new group becomes the target of `last_resort`. Blocks until the exec is
// done. Preconditions: the process has one thread, all signals are blocked, and all our own descriptors are
// close-on-exec.
int spawn_command(const Program& program, const CommandOptions& options, pid_t group, GuardState& shared,
                  const DeadMansSwitch& last_resort);

}  // namespace klock
