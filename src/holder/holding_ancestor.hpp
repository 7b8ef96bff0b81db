// SPDX-License-Identifier: MIT
// Finds out whether a lock is held by one of our own ancestors, for which we would wait in vain.
#pragma once

#include "lease/lock_state.hpp"
#include "proc/process_facts.hpp"

#include <optional>
#include <vector>

namespace klock {

// A process that holds a lock and has started us under that hold.
struct HoldingAncestor {
  ProcessFacts process;
  bool is_shell = false;  // true: a shell that has used `klock acquire`; false: a `klock run`
  pid_t keeper = 0;       // the pid of the shell's keeper; 0: not known for sure
};

// Finds `holder` in `ancestors`, which lists this process and then its ancestors. Uses only public facts from
// the kernel, and needs no token. Returns nullopt if the holder is not among them or is in cooldown, and also
// for a shell that started us before it had the hold, or whose keeper has gone, because such a hold can end
// while we wait. An ancestor whose hold has no id is matched by its pid and start time alone. Reads /proc
// only if the holder's pid is in `ancestors`.
std::optional<HoldingAncestor> holding_ancestor(const Holder& holder,
                                                const std::vector<ProcessFacts>& ancestors);

}  // namespace klock
