// SPDX-License-Identifier: MIT
#pragma once

#include "util/file_locks.hpp"
#include "util/process_facts.hpp"

#include <map>

namespace klock {

// The processes that work under a flock(2) lock, for stopping them: those that have its descriptor, and their
// descendants in the same session, since ksh and Python do not pass descriptors on. For one thread.
class LockUsers {
 public:
  explicit LockUsers(FileLock lock) : lock_(std::move(lock)) {}

  // Looks for more of them in all of /proc, and sends each `signal` and CONT. An interactive shell gets HUP
  // instead of TERM, which it would ignore. False: there was nobody whom we may signal.
  bool signal(int signal);

  // Whether any that signal() has found still lives.
  bool any_alive();

 private:
  void add_family(const ProcessFacts& process);

  const FileLock lock_;
  std::map<pid_t, ProcessFacts> found_;  // remembered, because an orphan cannot be found again
};

}  // namespace klock
