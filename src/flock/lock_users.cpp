// SPDX-License-Identifier: MIT
#include "flock/lock_users.hpp"

#include "flock/lock_watch.hpp"
#include "supervise/process_kind.hpp"

#include <signal.h>

#include <utility>

namespace klock {

void LockUsers::add_family(const ProcessFacts& process) {
  if (process.pid == getpid() || !found_.emplace(process.pid, process).second) return;
  for (const ProcessFacts& child : child_processes(process))
    if (getsid(child.pid) == getsid(process.pid)) add_family(child);
}

bool LockUsers::signal(int signal) {
  if (any_alive())
    for (const auto& [pid, process] : std::exchange(found_, {})) add_family(process);
  for (const FileLockUser& user : users_of(lock_))
    if (const auto process = facts_of(user.pid)) add_family(*process);
  if (!any_alive()) return false;
  bool reached = false;
  // The parents first: a shell whose child dies before it would go on to its next command.
  for (const bool children : {false, true})
    for (const auto& [pid, process] : found_) {
      if (found_.contains(process.parent) != children) continue;
      reached |= kill(pid, signal == SIGTERM && is_interactive_shell(process) ? SIGHUP : signal) == 0;
      kill(pid, SIGCONT);
    }
  return reached;
}

bool LockUsers::any_alive() {
  std::erase_if(found_, [](const auto& entry) {
    const auto now = facts_of(entry.first);
    return !now || now->state == 'Z' || now->started != entry.second.started;
  });
  return !found_.empty();
}

}  // namespace klock
