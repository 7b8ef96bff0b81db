// SPDX-License-Identifier: MIT
#pragma once

#include "util/fd.hpp"
#include "util/result.hpp"

#include <sys/types.h>

#include <string>

namespace klock {

// A process that is not our child, by pidfd: another one that gets its number later is never taken for it.
class OtherProcess {
 public:
  // Errors: usage if there is none, else system.
  static Result<OtherProcess> open(pid_t pid);

  pid_t pid() const { return pid_; }
  int fd() const { return fd_.get(); }  // readable once it has ended
  bool has_ended() const;
  std::string program() const;  // its name, without its arguments; "" if unknown
  // What its standard error is open for; writing never blocks. In a file we share its offset, so that neither
  // writes over the other. Invalid: it may not be had.
  Fd open_stderr() const;
  // Where the system forbids that sharing (Yama, seccomp): makes the file that we have inherited as standard
  // error append, for the process too.
  void protect_log_file() const;
  bool send(int signal) const;  // false: it is gone, or another user's

 private:
  OtherProcess(pid_t pid, Fd fd) : pid_(pid), fd_(std::move(fd)) {}
  Fd share_log_file() const;

  pid_t pid_;
  Fd fd_;
};

}  // namespace klock
