// SPDX-License-Identifier: MIT
#include "util/threads/parallel.hpp"

#include "util/threads/thread.hpp"

#include <malloc.h>
#include <sys/resource.h>

#include <vector>

namespace klock {
namespace {

constexpr int k_several_arenas = 8;

void limit_arenas([[maybe_unused]] int count) {
#ifdef M_ARENA_MAX
  mallopt(M_ARENA_MAX, count);
#endif
}

bool has_addresses_to_spare() {
  rlimit limit{};
  return getrlimit(RLIMIT_AS, &limit) == 0 && limit.rlim_cur == RLIM_INFINITY;
}

}  // namespace

void use_one_malloc_arena() {
  limit_arenas(1);
}

void use_several_malloc_arenas() {
  if (has_addresses_to_spare()) limit_arenas(k_several_arenas);
}

void in_parallel(std::size_t count, const std::function<void(std::size_t)>& work) {
  std::vector<Thread> threads(count > 1 && has_addresses_to_spare() ? count - 1 : 0);
  for (std::size_t i = 0; i < count; ++i)
    if (i >= threads.size() || threads[i].start([&work, i] { work(i); }) != 0) work(i);
}

}  // namespace klock
