// SPDX-License-Identifier: MIT
// Ends the process after a fault that no caller can handle: no memory, or a bug. Nothing is cleaned up. That
// is safe, because klock may be killed at any moment anyway: the guard stops the job, and leases run out.
#pragma once

#include <string>

namespace klock {

// Prints "klock: internal error: <what>" and exits with status 70. Allocates nothing. For any thread.
[[noreturn]] void fail_fatally(const char* what);

[[noreturn]] inline void fail_for_memory() {
  fail_fatally("out of memory");
}

// Makes fail_fatally() also write `text` to the standard output, in this process but not in its forks. Call
// this before any thread is started.
void set_fatal_output(std::string text);

}  // namespace klock
