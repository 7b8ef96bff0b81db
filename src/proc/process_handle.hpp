// SPDX-License-Identifier: MIT
// Watches and signals a process that is not our child.
#pragma once

#include "util/clock.hpp"
#include "util/fd.hpp"
#include "util/result.hpp"

#include <sys/types.h>

#include <optional>
#include <string>

namespace klock {

// pidfd_open(2), for which glibc has no function before 2.36. After a failure the result is empty, and errno
// is set.
Fd open_pidfd(pid_t pid);

// The handle uses a pidfd, so that a later process with the same pid is never mistaken for this one. Without
// pidfds (before Linux 5.3, or denied to a container) it goes by the pid and the start time, and has to be
// polled with look().
class ProcessHandle {
 public:
  // Errors: usage if there is no such process; system for any other failure.
  static Result<ProcessHandle> open(pid_t pid);

  pid_t pid() const { return pid_; }
  // The descriptor becomes readable once the process has ended. Without a pidfd only look() makes it
  // readable, so look() must be called again and again, at the instants that it returns.
  int fd() const { return fd_.get(); }
  // Without a pidfd, makes fd() readable if the process has ended, and returns when to call look() again.
  // With a pidfd it does nothing and returns k_never.
  Instant look() const;
  bool has_ended() const;
  // How the process has ended, as wait(2) tells its parent; nullopt if that is unknown. Before Linux 6.15 the
  // kernel forgets the status as soon as the parent has it. May wait 50 ms if /proc hides the zombie.
  std::optional<int> wait_status() const;
  std::string program() const;  // the process's name, without arguments; "" if unknown
  bool send(int signal) const;  // false: the process is gone, or we may not signal it

 private:
  ProcessHandle(pid_t pid, Fd fd) : pid_(pid), fd_(std::move(fd)) {}
  static Result<ProcessHandle> open_by_pid(pid_t pid);

  pid_t pid_;
  Fd fd_;
  bool has_pidfd_ = true;           // if false, `fd_` is an eventfd, which look() makes readable
  std::optional<Instant> started_;  // set only without a pidfd, and if /proc shows the process
};

}  // namespace klock
