// SPDX-License-Identifier: MIT
// Makes the kernel kill the work if both klock, or a keeper, and its guard die, so that no process is left to
// stop that work.
#pragma once

#include "util/fd.hpp"

#include <sys/types.h>

#include <array>

namespace klock {

// Create the switch before fork(2); all copies then share one state. The switch fires when the last copy is
// destroyed, or ends with its process. Nothing here blocks or fails: without descriptors, or in a sandbox
// that denies the calls, the switch does nothing.
class DeadMansSwitch {
 public:
  DeadMansSwitch();

  // `target` is a process, or the negative of a process group, as for kill(2). The kernel remembers the
  // target and not its number, so a later process with that number is safe.
  void arm(pid_t target) const;
  void disarm() const;

  std::array<int, 2> fds() const { return {ends_[0].get(), ends_[1].get()}; }  // -1: none

 private:
  std::array<Fd, 2> ends_;
};

}  // namespace klock
