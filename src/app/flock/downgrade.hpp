// SPDX-License-Identifier: MIT
// Changes an exclusive hold to a shared one without a gap, as Linux does with the lock of a file.
#pragma once

#include "lease/lock_store.hpp"

#include <functional>
#include <memory>
#include <vector>

namespace klock {

// Like LockStore::acquire(), for the shared `claim` that follows the exclusive hold of the tokens
// `exclusive`. The first attempt that the store answers makes sure that no writer can come next, and then
// calls `end_exclusive`, whose error it returns. If a writer waits already, the claim joins the exclusive
// hold, and so keeps other readers out as that writer would. Attempts must enqueue until one has been
// answered. `store` must outlive the result.
std::unique_ptr<Acquisition> acquire_as_downgrade(LockStore& store, Claim claim, std::vector<Token> exclusive,
                                                  std::function<Status()> end_exclusive);

}  // namespace klock
