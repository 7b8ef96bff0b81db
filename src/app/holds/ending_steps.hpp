// SPDX-License-Identifier: MIT
// The steps of a HoldEnding that need only the store, and that its drivers share. Each blocks, and reports
// its result to the endings.
#pragma once

#include "app/holds/hold_ending.hpp"

#include <span>

namespace klock {

struct EndingHold {
  Hold* hold;  // nullptr for EndPlan::Hold::none
  const Claim& claim;
  const Lease& lease;
  HoldEnding ending;
};

// Takes a second at most.
void log_survivors(LockStore& store, EndingHold& hold);

// Looks for the loss of each hold in the log, and for another hold that has begun before its work ended. What
// cannot be read shows neither a loss nor a mark. Makes up to four requests, each of which gets `time`.
void verify_releases(LockStore& store, std::span<EndingHold* const> holds, Duration time);
inline constexpr Duration k_time_to_verify = std::chrono::seconds(2);

// Makes one request, and returns its result. For `takes_our_login`, see HoldEnding::on_error().
Status add_marks(LockStore& store, std::span<EndingHold* const> holds, bool takes_our_login, Instant deadline,
                 Interrupt interrupt);

// Reports the result of a release that had `deadline`.
void report_release(HoldEnding& ending, const Result<ReleaseResult>& released, bool takes_our_login,
                    Instant deadline);

}  // namespace klock
