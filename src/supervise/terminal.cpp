// SPDX-License-Identifier: MIT
#include "supervise/terminal.hpp"

#include "util/fd.hpp"
#include "util/signal_set.hpp"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

namespace klock {
namespace {

Fd open_terminal() {
  return Fd(open("/dev/tty", O_RDWR | O_CLOEXEC | O_NOCTTY));
}

}  // namespace

bool in_foreground() {
  const Fd terminal = open_terminal();
  return terminal && tcgetpgrp(terminal.get()) == getpgrp();
}

bool pass_terminal(pid_t from, pid_t to) {
  const Fd terminal = open_terminal();
  if (!terminal || tcgetpgrp(terminal.get()) != from) return false;
  // Called from a background group, tcsetpgrp() raises SIGTTOU, which would suspend us unless it is blocked.
  const Blocked blocked(only(SIGTTOU));
  return tcsetpgrp(terminal.get(), to) == 0;
}

void obey_pending(int signal) {
  const sigset_t stop = only(signal);
  sigset_t before;
  pthread_sigmask(SIG_UNBLOCK, &stop, &before);
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
}

bool suspend_like(int signal) {
  // A stop signal discards any pending SIGCONT, even if it stops nothing, and the klock process keeps SIGCONT
  // blocked. So a SIGCONT that is pending afterwards proves that we were stopped and continued.
  kill(0, signal);
  obey_pending(signal);
  sigset_t pending;
  sigemptyset(&pending);
  sigpending(&pending);
  return sigismember(&pending, SIGCONT) == 1;
}

}  // namespace klock
