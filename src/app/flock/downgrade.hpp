// SPDX-License-Identifier: MIT
// Changes an exclusive hold to a shared one without a gap, as Linux does with the lock of a file.
#pragma once

#include "lease/lock_store.hpp"

#include <functional>
#include <memory>
#include <vector>

namespace klock {

// Makes the holder of the exclusive hold release, and waits for that until `limit` at most.
using EndOfExclusive = std::function<Status(Instant limit)>;

// Like LockStore::acquire(), for the shared `claim` that follows the exclusive hold of the tokens
// `exclusive`. The first attempt that the store answers calls `end_exclusive`, whose error it returns. That
// attempt makes several requests, each within the time until its deadline. It is busy only if the exclusive
// hold was lost. If the store fails midway, or other runs have joined that hold, the result is joined to it
// too. `store` must outlive the result.
std::unique_ptr<Acquisition> acquire_as_downgrade(LockStore& store, Claim claim, std::vector<Token> exclusive,
                                                  EndOfExclusive end_exclusive);

}  // namespace klock
