// SPDX-License-Identifier: MIT
// Job control for the klock process: who has the terminal, and suspending our process group. Each call that
// needs the terminal opens it anew, as that is rare, and quietly does nothing without a terminal.
#pragma once

#include <sys/types.h>

namespace klock {

// Whether our group is the terminal's foreground group.
bool in_foreground();

// Makes `to` the terminal's foreground group, provided that `from` is the foreground group now. Returns false
// if `from` is not, or if there is no terminal.
bool pass_terminal(pid_t from, pid_t to);

// Suspends our whole group with the job-control stop `signal`, as the kernel does for a group that touches
// the terminal from the background; returns when it is continued. False: nothing was suspended, as the group
// is orphaned and nobody could ever continue it.
bool suspend_like(int signal);

// Unblocks the stop `signal` for a moment. If that signal is pending, it suspends this process, and the call
// returns when the process is continued.
void obey_pending(int signal);

}  // namespace klock
