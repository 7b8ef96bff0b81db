// SPDX-License-Identifier: MIT
// Lets a keeper write to the standard error of another process, long after its own was closed. A pipe is
// not kept open if it can be opened anew, as its reader waits for the end.
#pragma once

#include "util/clock.hpp"
#include "util/fd.hpp"

#include <sys/types.h>

#include <functional>
#include <memory>
#include <vector>

namespace klock {

class CallerStderr {
 public:
  // Call it while our own standard error is still the inherited one. If that is a file, it appends from now
  // on, for all who share it, so that nobody overwrites a message.
  CallerStderr();

  // Calls `write` with descriptor 2 pointing where the first of `processes` that can be reached writes now;
  // if there is none, where the last message went with `keep`. Afterwards 2 is as release_standard(harmless)
  // leaves it. Returns by `deadline`, even if a file system hangs; `write` may then still be called, in
  // another thread.
  void write(std::vector<pid_t> processes, std::function<void()> write, bool keep, int harmless,
             Instant deadline);

  // Closes our copy of the inherited standard error unless `process` has it too.
  void forget_unless_used_by(pid_t process);

 private:
  using Shared = std::shared_ptr<const Fd>;

  Shared inherited_;  // only what cannot be opened anew: a socket, or a file or pipe that we have no right to
  Shared kept_;
};

}  // namespace klock
