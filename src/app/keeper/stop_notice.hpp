// SPDX-License-Identifier: MIT
// Tells the other keepers of a script that one keeper is stopping the script's steps. Otherwise:
// 1. The keeper of lock A signals the shell and a step.
// 2. The shell's trap exits, or releases lock B, which looks like a normal end to the keeper of B.
// 3. B passes on while the step still tidies up.
#pragma once

#include "util/fd.hpp"

#include <sys/types.h>

#include <string>

namespace klock {

// The notice is a listening socket, so it ends with its keeper. Best effort: it needs /proc and AF_UNIX.
class StopNotice {
 public:
  // Call it while `shell` lives. With the pid 0 the object does nothing.
  explicit StopNotice(pid_t shell);

  void post();
  void withdraw() { socket_.reset(); }
  // Blocks while a keeper of our user or of root has a notice. Precondition: we have none.
  void await_others();

 private:
  std::string address_;
  Fd socket_;
};

}  // namespace klock
