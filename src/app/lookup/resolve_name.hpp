// SPDX-License-Identifier: MIT
#pragma once

#include "app/context.hpp"

#include <vector>

namespace klock {

// Lets status, wait and force-release accept a name that `list` shows, even if the lock was taken with --key;
// and the path of a file.

// The locks with other keys that are listed under the name of `lock`. Blocks until `deadline` at most. A user
// who may not list locks gets none. Errors: the store's; the name must not be called free then.
Result<std::vector<LockState>> locks_listed_as(const Context& context, const LockName& lock, Instant deadline,
                                               Interrupt interrupt);

// The same for somebody who asks about many names: the store is listed only once, into `all`.
Result<std::vector<LockState>> locks_listed_as(const Context& context, const LockName& lock, Instant deadline,
                                               std::optional<std::vector<LockState>>& all);

// The lock of `klock flock` on the file that the name of `lock` is a path of; nullopt: that is not held.
// locks_listed_as() has it too. Errors: the store's.
Result<std::optional<LockState>> held_file_of(const Context& context, const LockName& lock, Instant deadline,
                                              Interrupt interrupt);

// Precondition: there is at least one. Errors: usage, if there are several.
Result<LockName> only_one_of(const std::vector<LockState>& namesakes);

}  // namespace klock
