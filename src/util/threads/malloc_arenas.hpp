// SPDX-License-Identifier: MIT
// Whether threads share the heap of glibc's malloc(3). Call these functions before the first thread starts.
#pragma once

#include <malloc.h>
#include <sys/resource.h>

namespace klock {

// For threads that allocate very little, as an arena for each costs time and memory.
inline void use_one_malloc_arena() {
#ifdef M_ARENA_MAX
  mallopt(M_ARENA_MAX, 1);
#endif
}

// For threads that would spend a third of their time on the lock of one arena. Each arena reserves 64 MiB of
// addresses, so this does nothing under `ulimit -v`.
inline void use_several_malloc_arenas() {
#ifdef M_ARENA_MAX
  if (rlimit limit{}; getrlimit(RLIMIT_AS, &limit) == 0 && limit.rlim_cur == RLIM_INFINITY)
    mallopt(M_ARENA_MAX, 8);
#endif
}

}  // namespace klock
