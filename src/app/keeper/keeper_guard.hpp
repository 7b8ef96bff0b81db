// SPDX-License-Identifier: MIT
// The guard of a keeper: a child that keeps the work from outliving its lock if the keeper is killed or
// frozen. It never talks to the store.
#pragma once

#include "app/keeper/caller_stderr.hpp"
#include "app/keeper/process_stop.hpp"
#include "app/stop/unstoppable.hpp"
#include "supervise/dead_mans_switch.hpp"
#include "supervise/stop_margins.hpp"
#include "util/fd.hpp"
#include "util/threads/shared_memory.hpp"

#include <sys/types.h>

#include <atomic>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace klock {

// What the guard knows of the work. The functions are called only after the keeper's death, on the state that
// the keeper had at its start, and may use no descriptors but `fds`.
struct GuardedWork {
  std::vector<int> fds;
  std::function<bool()> needs_lock;  // polled until it returns false
  std::function<StopPlan()> stop_plan;
  std::function<std::vector<pid_t>()> listeners;  // see KeptWork::listeners()
  std::function<std::optional<Warning>(const std::optional<ProcessStop>&)> last_warning;  // likewise
  // Whether the work has asked for the release. That release waits while the guard has the label of the hold.
  std::function<bool()> is_releasing = [] { return false; };
  bool keeps_stderr = false;  // the work has the inherited standard error to its end, so the guard may too
  pid_t last_resort = 0;      // what the kernel kills if keeper and guard both die; see DeadMansSwitch::arm()
};

class KeeperGuard {
 public:
  struct Options {
    GuardedWork work;
    std::string hold_id;
    std::vector<int> lock_fds;  // see Hold::descriptors()
    CallerStderr& output;
    std::function<void(const std::string& what, const std::string& hint)> say;  // writes to descriptor 2
    Instant deadline;                                                           // of the lease, or k_never
    Duration ttl;
    bool stops;  // false: the keeper's death is only reported
    StopMargins margins;
  };

  // Forks the guard. After the keeper's death the guard stops the work: before the lease ends, or at once if
  // there is no lease. Best effort, as a hold must not fail for want of a second process. Preconditions: all
  // signals are blocked, and no other thread is at work.
  void start(const Options& options);

  // Tells the guard of a renewal. Any thread may call it.
  void extend(Instant deadline);

  // Tells the guard that the keeper is stopping the work. Otherwise the guard kills a keeper that stays
  // frozen, as under a debugger, and stops the work itself.
  void note_stop();
  void forget_stderr() const;  // tells the guard to close its copy of the inherited standard error

  // Readable once the guard has died; -1 if there is no guard.
  int fd() const { return pid_ > 0 ? socket_.get() : -1; }

  // Ends the guard, and waits until it has closed the lock's descriptors.
  void reap();
  // Like reap(), for the end of the hold: the keeper may exit afterwards without harm to the work.
  void dismiss();

  struct Shared {
    std::atomic<Instant> deadline;
    std::atomic<bool> is_stopping = false;
    std::atomic<bool> is_dismissed = false;
  };

 private:
  SharedMemory<Shared> shared_;
  Fd socket_;  // its end of file tells the guard of our death
  pid_t pid_ = 0;
  std::optional<DeadMansSwitch> switch_;
};

}  // namespace klock
