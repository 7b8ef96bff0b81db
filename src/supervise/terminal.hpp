// SPDX-License-Identifier: MIT
#pragma once

#include <sys/types.h>

namespace klock {

// The controlling terminal, for main's process group. Each call opens and closes it: it is rarely needed.
// None of them blocks or fails loudly; without a terminal there is nothing to do.

// Whether our group is the terminal's foreground group.
bool in_foreground();

// Makes `to` the foreground group if `from` is that now; false if it was not, or there is no terminal.
bool pass_terminal(pid_t from, pid_t to);

// Suspends our whole group with the job-control stop `signal`, as the kernel does for a group that touches
// the terminal from the background; returns when it is continued. False: nothing was suspended, as the group
// is orphaned and nobody could ever continue it.
bool suspend_like(int signal);

// Lets a blocked stop `signal` that is pending suspend this process; returns when it is continued.
void obey_pending(int signal);

}  // namespace klock
