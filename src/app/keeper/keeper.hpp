// SPDX-License-Identifier: MIT
// The keeper: the process that keeps a hold after klock itself has ended, for a script (script_keeper.hpp) or
// for a locked file (flock_keeper.hpp).
#pragma once

#include "app/context.hpp"
#include "app/keeper/process_stop.hpp"
#include "util/fd.hpp"

#include <sys/types.h>

#include <array>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace klock {

// What a keeper holds its lock for. No call may block for long.
class KeptWork {
 public:
  virtual ~KeptWork() = default;

  // To sleep on: end() is called when one of these is readable (-1: none), and at next_look() at the latest.
  virtual std::array<int, 2> fds() const = 0;
  virtual Instant next_look() const = 0;
  // Why the work has ended, for the log; nullptr while it goes on. `is_stopping`: the keeper is stopping it.
  virtual const char* end(bool is_stopping) = 0;

  // After end(): whether the work was cut short, and has left processes behind that have to be stopped.
  virtual bool was_cut_short() const { return false; }

  // Called when SIGTERM or a release by token ends the hold. True: stop_plan() now names processes that have
  // to be stopped first.
  virtual bool prepare_release() { return false; }

  // Whether the work may go on without the lock when SIGTERM or a release by token ends the hold.
  virtual bool may_release() const = 0;
  virtual StopPlan stop_plan() const = 0;
  // What that stop does, for the message.
  virtual std::string describe_stop() const = 0;
  // Whether that stop finds all processes of the work.
  virtual bool is_visible() const = 0;

  // The processes whose standard error gets the keeper's messages, the best first. The keeper has none of its
  // own, as a pipe that it kept open would keep its reader waiting.
  virtual std::vector<pid_t> listeners() const = 0;
  // The process that may still use the standard error that the keeper has inherited; 0: none is known.
  virtual pid_t main_process() const = 0;
  // Called after the release, as the last thing that the keeper does.
  virtual void close() {}
};

struct KeeperOptions {
  const Context& context;
  std::string name;  // of the lock, for messages
  Hold& hold;        // only the keeper uses it from now on
  Lease lease;
  std::string id;                    // of the hold
  std::function<void()> begin = {};  // called in the keeper, once it is on its own
  bool succeeded = false;            // of the command that has left the work behind; see HoldEnd
};

// Turns this process into the keeper: it renews the lease until `work` has ended, releases, and exits. It is
// in a session of its own, and ignores all signals but SIGTERM. On a forced release, and when the lease is
// lost or about to end, it stops the work, waits until that is dead, and only then releases. A process that
// it may not kill keeps the lock.
//
// Closes the descriptors that are not close-on-exec, and then sends one byte to `ready`, a socket. Returns
// only if it cannot start; nothing has changed then. Preconditions: one thread; this process does not lead a
// process group.
Error keep_hold(const KeeperOptions& options, KeptWork& work, const Fd& ready);

// A child process that is to call keep_hold(), and the socket for its byte.
struct KeeperFork {
  pid_t pid;  // 0: we are the child
  Fd line;

  // Errors: system.
  static Result<KeeperFork> make();
  // In the parent. Blocks until the child keeps the hold (nullopt) or has ended (its wait status).
  std::optional<int> await() const;
};

}  // namespace klock
