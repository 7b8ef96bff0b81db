// SPDX-License-Identifier: MIT
#pragma once

#include "util/clock.hpp"
#include "util/fd.hpp"
#include "util/result.hpp"

#include <sys/types.h>

#include <optional>
#include <string>

namespace klock {

// A process that is not our child. It is known by a pidfd, so that a later process with the same pid is never
// mistaken for it. Where there are none (before Linux 5.3, or denied to a container) it is known by its pid
// and the time of its start, and has to be looked at again and again.
class ProcessHandle {
 public:
  // Errors: usage if there is none, else system.
  static Result<ProcessHandle> open(pid_t pid);

  pid_t pid() const { return pid_; }
  // Readable once it has ended, as long as look() is called when that asks for it.
  int fd() const { return fd_.get(); }
  // Returns when to call it again; k_never with a pidfd.
  Instant look() const;
  bool has_ended() const;
  std::string program() const;  // its name, without its arguments; "" if unknown
  bool send(int signal) const;  // false: it is gone, or another user's

 private:
  ProcessHandle(pid_t pid, Fd fd) : pid_(pid), fd_(std::move(fd)) {}
  static Result<ProcessHandle> open_by_pid(pid_t pid);

  pid_t pid_;
  Fd fd_;
  bool has_pidfd_ = true;           // else `fd_` is an eventfd, which look() raises
  std::optional<Instant> started_;  // without a pidfd, if /proc shows the process
};

}  // namespace klock
