// SPDX-License-Identifier: MIT
// The keeper: the process that keeps a hold after klock itself has ended, for a script (script_keeper.hpp) or
// for a locked file (flock_keeper.hpp).
#pragma once

#include "app/context.hpp"
#include "app/keeper/keeper_guard.hpp"
#include "app/keeper/process_stop.hpp"
#include "app/stop/unstoppable.hpp"
#include "util/fd.hpp"

#include <sys/types.h>

#include <array>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace klock {

// The work for which a keeper holds its lock: a script, or the processes that have a locked file. No call may
// block for long.
class KeptWork {
 public:
  virtual ~KeptWork() = default;

  // The keeper sleeps on these descriptors (-1: none). It calls end() when one of them is readable, and at
  // next_check() at the latest.
  virtual std::array<int, 3> fds() const = 0;
  virtual Instant next_check() const = 0;
  // Returns why the work has ended, for the log, or nullptr while the work goes on. `is_stopping` says that
  // the keeper is stopping the work.
  virtual const char* end(bool is_stopping) = 0;

  // After end(): whether the work was cut short, and has left processes behind that have to be stopped.
  virtual bool was_cut_short() { return false; }

  // Called when `klock release` ends the hold. Returns true if some processes have to be
  // stopped before the release; stop_plan() then finds only those. May take a second after calling `answer`,
  // which lets `klock release` return ahead of the release.
  virtual bool prepare_release(const std::function<void()>& /*answer*/) { return false; }

  // Whether the work may go on without the lock when `klock release` ends the hold.
  virtual bool may_release() const = 0;
  // Called after SIGTERM, which pkill(1) may have sent to the work too. Waits a moment for the work to end.
  virtual bool is_ending() const { return false; }
  // Whether the work has asked for the release, which may have failed. It is then not stopped any more.
  virtual bool has_asked_for_release() { return false; }
  // Called once, when a stop begins.
  virtual StopPlan stop_plan() = 0;
  // Describes what stop_plan() does, for the message to the user.
  virtual std::string describe_stop() const = 0;
  // Whether stop_plan() can find all processes of the work.
  virtual bool is_visible() const = 0;
  // Called when a stop finds no more processes. Returns true if the work is known to go on all the same.
  virtual bool goes_on_unseen() { return false; }
  // Called at the end of the hold, and may take a second or two. Returns a warning if a part of the work may
  // go on.
  virtual std::optional<Warning> last_warning(const std::optional<ProcessStop>& stop) const = 0;

  // The processes whose standard error may get the keeper's messages, the preferred one first. The keeper
  // does not keep its own standard error, because the reader of a pipe would wait for it.
  virtual std::vector<pid_t> listeners() const = 0;
  // The process whose standard error, if that is a pipe, the keeper has to keep open, or 0. Otherwise the
  // pipe's reader leaves when the work ends, and does not hear that the release has found the hold lost.
  virtual pid_t listener_to_keep() const = 0;
  // The process that may still use the standard error that the keeper has inherited; 0: none is known.
  virtual pid_t main_process() const = 0;
  // What the keeper's guard needs, or nullopt if the work stays protected without its keeper. The result
  // refers to this object.
  virtual std::optional<GuardedWork> for_guard(bool has_lease) = 0;
  // Called after the release. Only last_warning() and listeners() may follow.
  virtual void close() {}
};

// The warning about processes that outlive the hold; nullopt if there are none.
std::optional<Warning> warn_of_surviving_steps(const std::vector<ProcessFacts>& steps);

struct KeeperOptions {
  const Context& context;
  std::string name;  // the lock's name, for messages
  Hold& hold;        // only the keeper uses it from now on
  Lease lease;
  const Claim& claim;                // that of the hold
  std::function<void()> begin = {};  // called in the keeper, once it is detached from its caller
  bool succeeded = false;            // the command that left the work behind has succeeded
};

// For a keeper whose work has not begun yet. Errors: system, if klock has stalled beyond the end of `lease`.
Status check_lease_lasts(const Lease& lease);

// Turns this process into the keeper, which renews the lease until `work` has ended, releases the hold, and
// exits. The keeper has a process session of its own, and ignores all signals but SIGTERM. On that, or a
// forced release, it stops the work, waits until the work is dead, and only then releases. It does the same
// when the lease is lost or about to end, unless --on-lost is warn. If it may not kill a process, it keeps
// the lock until that process ends or the lease is lost.
//
// Closes the descriptors that are not close-on-exec, and then sends one byte to `ready`, a socket. Returns
// only if it cannot start; nothing has changed then. Preconditions: one thread; this process does not lead a
// process group.
Error keep_hold(const KeeperOptions& options, KeptWork& work, const Fd& ready);

// A forked child that is to become a keeper or a keeper's guard, and a socket between parent and child.
struct KeeperFork {
  pid_t pid;  // in the parent, the child's pid; in the child, 0
  Fd socket;

  // Errors: system.
  static Result<KeeperFork> make();
  // For the parent. Blocks until the child has become the keeper (returns nullopt) or has ended (returns its
  // wait status).
  std::optional<int> await() const;
};

}  // namespace klock
