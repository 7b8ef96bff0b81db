// SPDX-License-Identifier: MIT
#include "lease/lock_state.hpp"

#include <map>
#include <tuple>

namespace klock {

std::vector<std::pair<const LockState*, const Waiter*>> distinct_waiters(
    const std::vector<LockState>& states) {
  std::vector<std::pair<const LockState*, const Waiter*>> found;
  std::map<std::tuple<std::string, std::string, pid_t, std::string>, const LockState*> first_locks;
  for (const LockState& state : states)
    for (const Waiter& waiter : state.waiters) {
      const ProcessInfo& who = waiter.who;
      const std::string pool = state.lock.name.substr(0, state.lock.name.find(':'));
      const auto first = first_locks.try_emplace({who.host, who.origin, who.pid, pool}, &state).first;
      if (who.pid == 0 || first->second == &state) found.emplace_back(&state, &waiter);
    }
  return found;
}

}  // namespace klock
