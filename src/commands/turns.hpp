// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_store.hpp"

#include <functional>
#include <vector>

namespace klock {

// Several locks are released in turns, so that one whose answer does not come holds up no other.

// Calls `release` for 0 to `count` - 1, and round after round again for those where it returned false. It has
// time `until` its turn ends: a second at first, or less so that all have one before `limit`, and twice as
// long in each round. The only one that is left has k_never.
void take_turns(std::size_t count, Instant limit,
                const std::function<bool(std::size_t index, Instant until)>& release);

// Whether a release that has just ended so, in a turn `until` then, may still succeed before `limit`.
bool needs_another_turn(const Result<Released>& released, Instant until, Instant limit);

// Releases holds that nothing has come of, the last one first; `why` is for the log. Blocks until `limit` at
// most. Best effort: what can't be released ends with its lease.
void give_back(const std::vector<LockSession*>& sessions, Instant limit, const std::string& why);

}  // namespace klock
