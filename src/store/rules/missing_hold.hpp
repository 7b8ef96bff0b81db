// SPDX-License-Identifier: MIT
// What a holder does when it finds its hold missing or expired: it restores the hold (--on-gone reclaim), or
// logs the loss.
#pragma once

#include "store/rules/draft.hpp"

#include <string>

namespace klock::rules {

struct MissingHold {
  bool restored = false;
  bool is_unlogged = false;  // the caller's hold has ended, and nobody has logged that
  bool has_expired = false;  // the hold was still stored, so no earlier change of the caller has ended it
};

// Does Draft::sweep() for a caller that keeps a hold. If the hold is missing, the caller reclaims, and nobody
// can have had the lock since, then restores the hold from the caller's memory.
MissingHold sweep_as_holder(Draft& draft, const Caller& caller, bool reclaims);

// Precondition: MissingHold::is_unlogged.
void log_loss(Draft& draft, const Caller& caller, const std::string& reason);

// The hold that keeps the caller from having the lock, or nullptr.
const Entry* rival_of(const Draft& draft, const Caller& caller);

}  // namespace klock::rules
