// SPDX-License-Identifier: MIT
// Counts the runs with --slots that have joined one hold. The store counts them as a single holder, so it
// does not keep them to their number.
#pragma once

#include "lease/claim.hpp"
#include "lease/hold.hpp"
#include "util/fd.hpp"

#include <optional>

namespace klock {

// Counts this run for as long as the result is open. Returns nullopt if `claim.slots` runs of this network
// namespace are counted already. A run that has not joined, has no slots, or may not use sockets is not
// counted, and gets a closed descriptor. Does not block.
std::optional<Fd> count_joined_run(const Claim& claim, const Lease& lease);

}  // namespace klock
