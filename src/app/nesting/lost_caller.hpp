// SPDX-License-Identifier: MIT
// Tells a caller whose hold the store has lost from a caller whose hold is over.
#pragma once

#include "app/nesting/hold_places.hpp"
#include "lease/lock_store.hpp"

namespace klock {

// Whether a guard or keeper of the hold lives. Variables prove nothing, as they outlive their hold in a
// daemon, or in a shell after its release. May read all of /proc.
bool is_still_at_work(const HoldPlace& place);

// Whether the store neither confirms the hold nor knows it as released. Blocks until `deadline` at most. An
// error counts as a loss.
bool is_lost_in_store(LockStore& store, const LockName& lock, const Token& token, Instant deadline);

}  // namespace klock
