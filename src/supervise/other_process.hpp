// SPDX-License-Identifier: MIT
#pragma once

#include "util/fd.hpp"
#include "util/result.hpp"

#include <sys/types.h>

#include <string>

namespace klock {

// A process that is not our child, by pidfd: a later process with the same pid is never mistaken for it.
class OtherProcess {
 public:
  // Errors: usage if there is none, else system.
  static Result<OtherProcess> open(pid_t pid);

  pid_t pid() const { return pid_; }
  int fd() const { return fd_.get(); }  // readable once it has ended
  bool has_ended() const;
  std::string program() const;  // its name, without its arguments; "" if unknown
  // As dup(2) of its `fd`. Invalid: it has none, or the system forbids it (Yama, seccomp).
  Fd copy_descriptor(int fd) const;
  bool send(int signal) const;  // false: it is gone, or another user's

 private:
  OtherProcess(pid_t pid, Fd fd) : pid_(pid), fd_(std::move(fd)) {}

  pid_t pid_;
  Fd fd_;
};

}  // namespace klock
