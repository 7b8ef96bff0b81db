// SPDX-License-Identifier: MIT
#pragma once

#include "commands/context.hpp"
#include "commands/locks.hpp"
#include "flock/keeper_socket.hpp"
#include "flock/lock_watch.hpp"

namespace klock {

struct FlockKeeperOptions {
  const Context& context;
  HeldLock& hold;
  std::string id;  // of the hold
  LockWatch& watch;
  KeeperSocket& socket;
  int signal;  // for a stop
};

// Turns this process into the keeper of a hold that lasts as long as a file's lock: it renews until the lock
// has ended, releases, and exits. If the lease is lost or about to end, on a forced release, and on SIGTERM,
// it first stops the processes that have the file's lock.
//
// Closes the descriptors that are not close-on-exec, and then sends one byte to `ready`, a socket. Returns
// only if it cannot start; nothing has changed then. Precondition: this process does not lead a process
// group.
Error keep_while_locked(const FlockKeeperOptions& options, Fd& ready);

// A child process that is to call keep_while_locked(), and the line for its byte.
struct KeeperFork {
  pid_t pid;  // 0: we are the child
  Fd line;

  // Errors: system.
  static Result<KeeperFork> make();
  // In the parent. Blocks until the child keeps the hold (nullopt) or has ended (its wait status).
  std::optional<int> await() const;
};

}  // namespace klock
