// SPDX-License-Identifier: MIT
#include "util/threads/main_stack.hpp"

#include "util/fatal.hpp"

#include <sys/mman.h>
#include <sys/resource.h>
#include <ucontext.h>

#include <cstdlib>

namespace klock {

void run_on_sufficient_stack(const std::function<int()>& work) {
  // A run needs about 70 KiB. Only the pages that are touched take up memory.
  constexpr std::size_t k_enough = 1024UL * 1024;
  constexpr std::size_t k_guard_size = 64UL * 1024;
  rlimit limit{};
  if (getrlimit(RLIMIT_STACK, &limit) != 0 || limit.rlim_cur >= k_enough) std::exit(work());

  // `ulimit -s` lowers the hard limit too, so the stack cannot be made to grow. A mapping takes its place.
  void* const stack = mmap(nullptr, k_guard_size + k_enough, PROT_READ | PROT_WRITE,
                           MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
  if (stack == MAP_FAILED || mprotect(stack, k_guard_size, PROT_NONE) != 0) fail_for_memory();

  // makecontext(3) passes no pointer to its function. The function does not return, because a switch back
  // would restore the signal mask, and a pending signal would then change the exit status.
  static const auto* const given = &work;
  const auto call = [] { std::exit((*given)()); };
  ucontext_t context{};
  getcontext(&context);
  context.uc_stack.ss_sp = stack;
  context.uc_stack.ss_size = k_guard_size + k_enough;
  makecontext(&context, call, 0);
  setcontext(&context);
  fail_fatally("cannot switch to a larger stack");
}

}  // namespace klock
