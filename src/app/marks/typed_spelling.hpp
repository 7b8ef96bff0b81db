// SPDX-License-Identifier: MIT
// Finds the marker of --once in either spelling. klock writes a marker under the normal spelling of the name
// and the key, but a store may still have one under the spelling that the user types.
//
// If both are typed in their normal spelling, nothing here costs a further request. A marker in the typed
// spelling that this user may not read counts as missing. Errors: the store's.
#pragma once

#include "lease/lock_store.hpp"

namespace klock {

// One name for each spelling.
std::vector<MarkerName> marker_names(const LockName& lock, const Once& once);

// nullopt: there is no marker in either spelling.
Result<std::optional<Marker>> find_marker(LockStore& store, const LockName& lock, const Once& once,
                                          Instant deadline);

// Call it when `found` has skipped the work. Extends the marker, unless the run or the marker has a time of
// its own.
Status extend_marker(LockStore& store, const Claim& claim, const Marker& found, Instant deadline,
                     Interrupt interrupt);

// Removes the markers in both spellings, and returns whether there was one.
Result<bool> clear_marker(LockStore& store, const LockName& lock, const Once& once, Instant deadline);

// Wraps `inner`, the acquisition of `claim`, so that a marker in the typed spelling skips the work too.
std::unique_ptr<Acquisition> with_typed_marker(LockStore& store, const Claim& claim,
                                               std::unique_ptr<Acquisition> inner);

}  // namespace klock
