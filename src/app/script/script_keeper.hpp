// SPDX-License-Identifier: MIT
// The keeper of a script's hold (`klock acquire`); see keeper.hpp.
#pragma once

#include "app/keeper/keeper.hpp"
#include "proc/process_handle.hpp"

#include <string_view>
#include <vector>

namespace klock {

// The hold lasts until the shell ends, somebody releases it by its token, or the keeper gets SIGTERM from
// anybody but init. A stop reaches the shell, the children that the shell has started since it acquired, and
// their descendants.
class ScriptKeeper {
 public:
  // Forks the keeper, and blocks until the keeper has closed all of the shell's descriptors. In a stop the
  // shell gets `signal`, and its steps (the commands that it runs) get SIGTERM. Preconditions: one thread,
  // signals blocked. Errors: system; in that case the caller still has the hold.
  static Result<ScriptKeeper> start(const KeeperOptions& options, const ProcessHandle& shell, int signal);

  // If confirm() was not called, the keeper releases the lock, and the destructor waits for the keeper's end.
  ~ScriptKeeper();
  ScriptKeeper(ScriptKeeper&&) = default;
  ScriptKeeper& operator=(ScriptKeeper&&) = delete;
  ScriptKeeper(const ScriptKeeper&) = delete;
  ScriptKeeper& operator=(const ScriptKeeper&) = delete;

  // Tells the keeper that the shell has received its hold. Errors: system, if the keeper has ended; nobody
  // renews the hold in that case.
  Status confirm();

 private:
  explicit ScriptKeeper(KeeperFork keeper) : keeper_(std::move(keeper)) {}

  KeeperFork keeper_;  // its socket is closed once the keeper is confirmed
};

// Whether the keeper of the hold with this id has seen a step in a session of su(1) or the like. Only the
// keeper can tell what is left of such a step. Does not block.
bool has_steps_in_other_sessions(std::string_view id);

// Asks the keepers of the hold with this id to release, and returns them. A keeper that is stopping a step
// releases when that step has ended. May read all of /proc. Best effort.
std::vector<ProcessHandle> end_keepers(std::string_view id);

// The guard that has taken over from the dead keeper of the hold `id`, for as long as that guard may have a
// step to stop. Reads all of /proc.
std::optional<ProcessHandle> guard_without_keeper(std::string_view id);

}  // namespace klock
