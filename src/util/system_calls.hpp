// SPDX-License-Identifier: MIT
// Handles the failure of basic system calls, such as poll(2), which no retry can cure. They fail only where a
// seccomp profile denies them.
#pragma once

#include "util/result.hpp"

#include <poll.h>
#include <sys/types.h>

#include <span>

namespace klock {

// Prints that `call` has failed with errno, and exits with status 71. If a command is running, the guard
// stops it if the klock process exits here, and the klock process stops it if the guard exits here.
[[noreturn]] void exit_for_call(const char* call);

// Like poll(2), but returns 0 after EINTR, and after a short pause if memory is lacking. Any other error
// gives -1 and errno.
int poll_or_fail(std::span<pollfd> fds, int timeout_ms);
// Like poll_or_fail(), but an error ends in exit_for_call().
int poll_or_exit(std::span<pollfd> fds, int timeout_ms);

// Checks that we may use the system calls that watch and stop processes (poll, waitid, getpid, getppid,
// kill). Call it before any work relies on them. Errors: system.
Status check_calls_for_waiting();

// Whether we have a child that is no zombie. Needs neither /proc nor a descriptor.
bool has_living_child();
// Whether `pid` is our child, has ended, and is not reaped yet.
bool is_our_zombie(pid_t pid);

// Whether the orphans among our descendants become our children. False if a sandbox denies prctl(2).
bool is_subreaper();

// False only if this process is a subreaper without a living child.
inline bool may_have_descendants() {
  return !is_subreaper() || has_living_child();
}

}  // namespace klock
