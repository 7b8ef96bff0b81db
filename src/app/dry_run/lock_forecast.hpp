// SPDX-License-Identifier: MIT
// Tells from the state of a lock what an attempt would do. The stores apply the same rules when they grant a
// lock, and tests/e2e/all_stores/gate/test_dry_run.py compares the two.
#pragma once

#include "app/context.hpp"
#include "app/nesting/self_deadlock.hpp"
#include "output/dry_run_report.hpp"

namespace klock {

inline constexpr char k_held_by_caller[] = "this shell or its caller holds it already";

// For a claim of any one of `states`, which are the items of a pool or a single lock. If all are busy, reads
// /proc and may ask the store. For the main thread. Errors: config, if the claim does not fit the present
// holds.
Result<Forecast> forecast_attempt(const Context& context, const Claim& claim,
                                  const std::vector<LockState>& states, SelfDeadlockCheck::Purpose purpose);

// For a claim that `why` keeps out of each of `states`: whether it would wait or give up. Does no I/O.
Forecast forecast_wait(const Context& context, const Claim& claim, const std::vector<LockState>& states,
                       const std::string& why);

}  // namespace klock
