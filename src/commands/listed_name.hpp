// SPDX-License-Identifier: MIT
#pragma once

#include "commands/context.hpp"

#include <vector>

namespace klock {

// Lets status, wait and force-release accept a name that `list` shows, even if the lock was taken with --key.

// The locks with other keys that are listed under the name of `lock`. Blocks until `deadline` at most. A user
// who may not list locks gets none. Errors: the store's; the name must not be called free then.
Result<std::vector<LockState>> namesakes_of(const Context& context, const LockName& lock, Instant deadline,
                                            Interrupt interrupt);

// Precondition: there is at least one. Errors: usage, if there are several.
Result<LockName> only_one_of(const std::vector<LockState>& namesakes);

}  // namespace klock
