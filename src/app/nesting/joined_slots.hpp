// SPDX-License-Identifier: MIT
// Counts the runs with --slots that have joined one hold. The store counts them as a single holder, so it
// does not keep them to their number.
#pragma once

#include "lease/claim.hpp"
#include "lease/hold.hpp"
#include "util/fd.hpp"

#include <optional>

namespace klock {

// Counts this run for as long as the result is open. Returns nullopt if the caller's hold has no room left:
// a slot has room for one run, and an exclusive hold for `claim.slots`. Only this network namespace counts. A
// run that has not joined, has no slots, or may not use sockets is not counted, and gets a closed descriptor.
// Does not block.
std::optional<Fd> count_joined_run(const Claim& claim, const Lease& lease);

}  // namespace klock
