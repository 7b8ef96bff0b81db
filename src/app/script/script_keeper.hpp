// SPDX-License-Identifier: MIT
// The keeper of a script's hold (`klock acquire`); see keeper.hpp.
#pragma once

#include "app/keeper/keeper.hpp"
#include "proc/process_handle.hpp"

#include <string_view>
#include <vector>

namespace klock {

// The hold lasts until the shell ends, somebody releases it by its token, or the keeper gets SIGTERM. A stop
// reaches the shell, and every process that the shell has started since it acquired.
class ScriptKeeper {
 public:
  // Forks the keeper, and blocks until that has closed all of the shell's descriptors. `signal` is for the
  // shell; its steps get SIGTERM. Preconditions: one thread, signals blocked. Errors: system; the hold is
  // still the caller's then.
  static Result<ScriptKeeper> start(const KeeperOptions& options, const ProcessHandle& shell, int signal);

  // Without confirm() the keeper releases the lock, and this waits for it.
  ~ScriptKeeper();
  ScriptKeeper(ScriptKeeper&&) = default;
  ScriptKeeper& operator=(ScriptKeeper&&) = delete;
  ScriptKeeper(const ScriptKeeper&) = delete;
  ScriptKeeper& operator=(const ScriptKeeper&) = delete;

  // The shell has been told of its hold. Errors: system; the keeper has ended, and nobody renews the hold.
  Status confirm();

 private:
  explicit ScriptKeeper(KeeperFork keeper) : keeper_(std::move(keeper)) {}

  KeeperFork keeper_;  // its socket is closed once the keeper is confirmed
};

// Asks the keepers of the hold with this id to release, and returns them. A keeper that is stopping a step
// releases when that step has ended. Reads all of /proc. Best effort.
std::vector<ProcessHandle> end_keepers(std::string_view id);

}  // namespace klock
