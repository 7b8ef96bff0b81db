// SPDX-License-Identifier: MIT
// Keeps klock's own writes beyond the file size limit (ulimit -f) from raising a signal.
#pragma once

#include "util/signal_set.hpp"

namespace klock {

// While this object lives, this thread's writes beyond RLIMIT_FSIZE fail with EFBIG and raise no SIGXFSZ.
// klock would otherwise mistake that signal for one to forward to the command.
class NoFileLimitSignal {
 public:
  NoFileLimitSignal();
  ~NoFileLimitSignal();
  NoFileLimitSignal(const NoFileLimitSignal&) = delete;
  NoFileLimitSignal& operator=(const NoFileLimitSignal&) = delete;

 private:
  const bool came_before_;  // a SIGXFSZ was pending before this object, and must stay pending
  const Blocked blocked_;   // blocks SIGXFSZ while this object lives
};

}  // namespace klock
