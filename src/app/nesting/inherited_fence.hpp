// SPDX-License-Identifier: MIT
// Chooses the fence for the command of a nested run whose caller has lost its hold.
#pragma once

#include "app/context.hpp"

#include <cstdint>

namespace klock {

// Returns the fence of `lease`, unless a caller is still at work under a hold of the same lock that the store
// has lost. The result is then that caller's fence, and a warning says so. A new fence would
// let this happen:
// 1. The caller reads, and the store loses the caller's hold.
// 2. Another host takes the lock, and writes with a greater fence.
// 3. The nested run gets a still greater fence, and overwrites that with the result of step 1.
//
// `key` is the value of --key. Blocks for the store's answer only if a living caller has had the lock, and
// `lease` has not joined that caller's hold.
std::uint64_t fence_for_command(const Context& context, const Claim& claim,
                                const std::optional<std::string>& key, const Lease& lease);

}  // namespace klock
