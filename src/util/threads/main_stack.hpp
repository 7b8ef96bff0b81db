// SPDX-License-Identifier: MIT
// Makes the main thread independent of a low `ulimit -s`, as Thread does for the other threads.
#pragma once

#include <functional>

namespace klock {

// Calls `work` in this thread with a stack of at least 1 MiB, and exits with its result. The limit itself
// stays as it is, since commands inherit it. Only main() calls this function.
[[noreturn]] void run_on_sufficient_stack(const std::function<int()>& work);

}  // namespace klock
