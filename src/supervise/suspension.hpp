// SPDX-License-Identifier: MIT
// Turns SIGTSTP (Ctrl-Z) into a readable descriptor, for a process that has something to do before it stops.
#pragma once

#include "util/fd.hpp"
#include "util/result.hpp"

namespace klock {

// SIGTSTP is blocked while this object lives. If SIGTSTP was ignored or blocked before, it stays so, and is
// never reported. Only the klock process may use this class, not the guard.
class Suspension {
 public:
  // Errors: system.
  static Result<Suspension> open();
  Suspension(Suspension&&) = default;
  Suspension& operator=(Suspension&&) = default;
  ~Suspension();

  // Readable when a SIGTSTP is pending; -1 if SIGTSTP was ignored or blocked before open().
  int fd() const { return fd_.get(); }
  // Consumes a pending SIGTSTP, and returns whether there was one. Does not block.
  bool take();
  // Suspends our process group and returns when it is continued, or at once if nobody could continue it (see
  // suspend_like()).
  void stop();

 private:
  Suspension() = default;

  Fd fd_;
};

}  // namespace klock
