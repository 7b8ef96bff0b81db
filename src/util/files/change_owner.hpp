// SPDX-License-Identifier: MIT
// fchown(2) for a process whose seccomp profile may punish that call with SIGSYS, as systemd's
// `SystemCallFilter=~@privileged` does.
#pragma once

#include <sys/types.h>

namespace klock {

// Returns whether the file has that user and group now. Any thread may call it. Under seccomp it may wait for
// a short-lived child, which sends no SIGCHLD.
bool change_owner(int fd, uid_t user, gid_t group);

}  // namespace klock
