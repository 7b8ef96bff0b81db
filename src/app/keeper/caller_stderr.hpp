// SPDX-License-Identifier: MIT
// Lets a keeper write to the standard error of another process, long after it has closed its own. The keeper
// keeps a pipe open only if it has to, because the pipe's reader waits for end of file.
#pragma once

#include "flock/file_reference.hpp"
#include "util/clock.hpp"
#include "util/fd.hpp"

#include <sys/types.h>

#include <functional>
#include <future>
#include <memory>
#include <vector>

namespace klock {

class CallerStderr {
 public:
  // Construct this while our standard error is still the inherited one. If that is a regular file, it is
  // switched to append mode for all who share it, so that nobody overwrites a message.
  CallerStderr();

  // Calls `write` with descriptor 2 pointing at the current standard error of the first reachable process in
  // `processes`. With `keep`, that file stays open, and later calls write to it if they reach no process. The
  // next choices are the inherited standard error and the system log.
  // Without these, `write` is not called. Afterwards descriptor 2 points at /dev/null again, or at `harmless`
  // if /dev/null cannot be opened. If a thread can be started, returns by `deadline` even if a file system
  // hangs; that thread may then still call `write` later.
  void write(std::vector<pid_t> processes, std::function<void()> write, bool keep, int harmless,
             Instant deadline);
  // Waits for the threads that have missed their deadline. Call it before the exit, which would end them.
  void await_late_writes(Instant deadline) const;

  // Keeps the current standard error of `process` open if that is a pipe, so that the pipe's reader still
  // gets a message after the process has ended. Call it regularly. The pid 0 closes the pipe.
  void keep_pipe_of(pid_t process);
  // Closes our copy of the inherited standard error unless `process` has it too.
  void forget_unless_used_by(pid_t process);
  // Likewise, but any descriptor counts, and the copy stays if /proc does not show a living process. It
  // also stays while the process is a shell that is not asleep.
  void forget_once_closed_by(pid_t process);
  void forget_inherited() { inherited_.reset(); }
  // The descriptor that leads to the inherited standard error, or -1.
  int fd() const { return inherited_ ? inherited_->get() : original_ ? original_->fd() : -1; }

 private:
  using Shared = std::shared_ptr<const Fd>;

  // Set only if it cannot be reopened: a socket, a file or pipe that we may not open, or anything without
  // /proc.
  Shared inherited_;
  // Set otherwise. It leads to the inherited standard error, but does not count as a writer of a pipe.
  std::shared_ptr<const FileReference> original_;
  Shared kept_;
  std::vector<std::future<Shared>> late_;
};

}  // namespace klock
