// SPDX-License-Identifier: MIT
// A child process that answers over a pipe, for work that may block for ever. Unlike a thread, such a child
// can be killed, and cannot keep klock from exiting.
#pragma once

#include "util/expected.hpp"
#include "util/fd.hpp"
#include "util/interrupt.hpp"

#include <sys/types.h>

#include <functional>
#include <string>
#include <vector>

namespace klock {

// For one thread at a time. The destructor only closes the pipe: it neither kills nor reaps the child.
class PipedChild {
 public:
  // Forks a child that calls `work` with its end of the pipe, and exits with the result. It has no other
  // descriptor of ours, and so keeps no lock, no connection and no pipe of klock's caller open. The error is
  // an errno value.
  static Expected<PipedChild, int> fork(const std::function<int(int pipe)>& work);
  // Likewise, but starts a program from PATH with the pipe as its standard output.
  static Expected<PipedChild, int> spawn(std::vector<std::string> words);

  // Appends the child's output to `text`, and returns Ready::descriptor at its end, or once `text` has 64
  // KiB. After a timeout or an interrupt, the next call continues.
  Ready read_all(std::string& text, Instant deadline, Interrupt interrupt);

  // For a caller that polls several children. pipe() is -1 after the end of the output, and after kill().
  // read_some() blocks until it is readable, and returns "" at the end.
  int pipe() const { return pipe_.get(); }
  std::string read_some();

  // Closes the pipe. Reaps the child if it has ended, and otherwise sends it SIGKILL. Does not block.
  void kill();
  // Blocks until the child has ended, and reaps it. Returns its wait status, or 0 if that is not known.
  int wait();

 private:
  PipedChild(pid_t pid, Fd pipe) : pid_(pid), pipe_(std::move(pipe)) {}
  static Expected<PipedChild, int> start(const std::function<int(int pipe, pid_t& pid)>& launch);
  void reap(int options);

  pid_t pid_;  // 0 once the child is reaped
  Fd pipe_;
  int status_ = 0;
};

}  // namespace klock
