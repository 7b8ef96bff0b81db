// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_store.hpp"

#include <functional>
#include <vector>

namespace klock {

// Several locks are released in turns, so that a missing reply for one does not delay the others.

// Calls `release` for 0 to `count` - 1, and round after round again for those where it returned false. Each
// turn ends at `until`. It lasts a second at first, or less so that all get a turn before `limit`, and
// doubles in each round. The last remaining lock gets k_never.
void release_in_rounds(std::size_t count, Instant limit,
                       const std::function<bool(std::size_t index, Instant until)>& release);

// Whether a release with this result, in a turn that ends at `until`, may still succeed before `limit`.
bool needs_another_round(const Result<ReleaseResult>& released, Instant until, Instant limit);

// Releases unused holds, the last one first; `why` is for the log. Blocks until `limit` at most. Best effort:
// a hold that can't be released ends with its lease.
void release_unused(const std::vector<Hold*>& holds, Instant limit, const std::string& why);

}  // namespace klock
