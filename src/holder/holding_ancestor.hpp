// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_state.hpp"
#include "proc/process_facts.hpp"

#include <optional>
#include <vector>

namespace klock {

// A process that holds a lock and has started us under that hold.
struct HoldingAncestor {
  ProcessFacts process;
  bool is_shell = false;  // it has used `acquire`; else it is a run
  pid_t keeper = 0;       // of that shell; 0: not known for sure
};

// Finds the holder among our ancestors. Uses only public facts from the kernel, and needs no token. `line`:
// this process, then its ancestors. nullopt also for a shell that started us before it had the hold, or whose
// keeper has gone: that hold can end while we wait. A holder without an id is matched by pid alone. Reads
// /proc only if that pid is in `line`.
std::optional<HoldingAncestor> holding_ancestor(const Holder& holder, const std::vector<ProcessFacts>& line);

}  // namespace klock
