// SPDX-License-Identifier: MIT
#include "store/local/history/pauses.hpp"

#include "store/local/directory/accounts.hpp"

#include <unistd.h>

namespace klock {

std::optional<Pause> pause_of_root(const LockName& lock, const std::string& prefix) {
  const Marks pauses(StateDirectory::of_one_user(account_directory(0)));
  std::optional<Pause> pause = pauses.pause_of(lock.key);
  if (!pause && lock.key != prefix + lock.name) pause = pauses.pause_of(prefix + lock.name);
  if (pause) pause->binds_all_users = true;
  return pause;
}

// Root's own directory has a copy of each of its pauses.
std::optional<Pause> binding_pause(const Marks& marks, const LockName& lock, const std::string& prefix) {
  std::optional<Pause> own = marks.pause_of(lock.key);
  return own || marks.directory().is_lock_directory() || geteuid() == 0 ? own : pause_of_root(lock, prefix);
}

}  // namespace klock
