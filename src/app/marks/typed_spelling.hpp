// SPDX-License-Identifier: MIT
// Finds the mark of --once in either spelling. klock writes a mark under the normal spelling of the name
// and the key, but a store may still have one under the spelling that the user types.
//
// If both are typed in their normal spelling, nothing here costs a further request. A mark in the typed
// spelling that this user may not read counts as missing. Errors: the store's.
#pragma once

#include "lease/lock_store.hpp"

namespace klock {

// One name for each spelling.
std::vector<MarkName> mark_names(const LockName& lock, const Once& once);

// nullopt: there is no mark in either spelling.
Result<std::optional<Mark>> find_mark(LockStore& store, const LockName& lock, const Once& once,
                                      Instant deadline);

// Call it when `found` has skipped the work. Extends the mark if is_extended(): it is due, and neither the
// run nor the mark has a time of its own.
bool is_extended(const Once& once, const Mark& found);
Status extend_mark(LockStore& store, const Claim& claim, const Mark& found, Instant deadline,
                   Interrupt interrupt);

// Removes the marks in both spellings, and returns whether there was one.
Result<bool> clear_mark(LockStore& store, const LockName& lock, const Once& once, Instant deadline);

// Wraps `inner`, the acquisition of `claim`, so that a mark in the typed spelling skips the work too.
std::unique_ptr<Acquisition> with_typed_mark(LockStore& store, const Claim& claim,
                                             std::unique_ptr<Acquisition> inner);

}  // namespace klock
