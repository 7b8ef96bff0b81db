// SPDX-License-Identifier: MIT
// Finds the file locks of our own callers, and tells whether a wait for one of them could never end. Reads
// /proc.
#pragma once

#include "proc/file_locks.hpp"

#include <unistd.h>

#include <vector>

namespace klock {

// The flock(2) locks that the process `pid` and its ancestors have, as far as we may see them.
std::vector<FileLock> locks_of_callers(pid_t pid = getpid());

bool is_our_caller(pid_t pid);

// Whether `lock` was taken by another klock that is still running and is not our ancestor. We assume that
// such a klock has yet to get the store's lock and hand it to a keeper.
bool is_being_taken(const FileLock& lock);

// Whether `lock` cannot end before this process does: only we and our ancestors have its descriptor, and
// every ancestor up to the outermost one with the lock is asleep, has only one child, and appears to wait for
// that child and for no signal. Returns false if that cannot be told. The answer may change with time.
bool outlasts_us(const FileLock& lock);

// Whether `ancestor` or one of its descendants waits in flock(2) for the file of `lock`. Blocks like
// locks_on(), and is false if /proc does not tell.
bool is_awaited_below(pid_t ancestor, const FileLock& lock);

}  // namespace klock
