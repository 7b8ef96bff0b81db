// SPDX-License-Identifier: MIT
#pragma once

#include "commands/context.hpp"

#include <vector>

namespace klock {

// What `list` shows can be given to those who look at locks, though the lock was taken with --key.

// The locks of other keys that are listed under the name of `lock`. Blocks for a second at most; where the
// list cannot be had there are none.
std::vector<LockState> namesakes_of(const Context& context, const LockName& lock);

// Precondition: there is at least one. Errors: usage, if there are several.
Result<LockName> only_one_of(const std::vector<LockState>& namesakes);

}  // namespace klock
