// SPDX-License-Identifier: MIT
#include "app/keeper/keeper_process.hpp"

#include "proc/process_tag.hpp"
#include "proc/procfs.hpp"
#include "util/files/descriptors.hpp"
#include "util/signal_set.hpp"

#include <sys/prctl.h>
#include <sys/signalfd.h>

namespace klock {

Fd open_terminate() {
  const sigset_t terminate = only(SIGTERM);
  return Fd(signalfd(-1, &terminate, SFD_CLOEXEC | SFD_NONBLOCK));
}

void become_keeper(int harmless, const std::function<void()>& start_guard) {
  setsid();
  detach_stdio(harmless);
  close_descriptors_of_caller();
  // Leave the working directory, so that its file system can be unmounted.
  [[maybe_unused]] const int moved = chdir("/");
  const sigset_t all = all_signals();
  sigprocmask(SIG_SETMASK, &all, nullptr);
  signal(SIGTERM, SIG_DFL);  // we may have inherited an ignored SIGTERM from the shell
  // The tag lets the searches of other keepers pass over us and our guard without reading /proc.
  [[maybe_unused]] const ProcessTag tag(getpid());
  if (start_guard) start_guard();
  prctl(PR_SET_NAME, k_keeper_name);  // only now, so that the guard never has this name
}

}  // namespace klock
