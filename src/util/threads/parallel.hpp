// SPDX-License-Identifier: MIT
// Work that keeps several processors busy, and the arenas of malloc(3) that it needs. Each arena reserves 64
// MiB of addresses, and each thread 8 MiB, so under `ulimit -v` there is one arena and no further thread.
#pragma once

#include <cstddef>
#include <functional>

namespace klock {

// Call these two before the first thread starts. One arena is best for threads that allocate very little.
// Busy threads would spend a third of their time on its lock.
void use_one_malloc_arena();
void use_several_malloc_arenas();

// Calls `work` with each number below `count`, each in a thread of its own if one can be had. Blocks until
// all calls have returned and their threads have ended.
void in_parallel(std::size_t count, const std::function<void(std::size_t)>& work);

}  // namespace klock
