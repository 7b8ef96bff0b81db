// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_state.hpp"
#include "store/local/directory/lock_directory.hpp"
#include "util/clock.hpp"
#include "util/interrupt.hpp"
#include "util/result.hpp"

#include <string>
#include <vector>

namespace klock {

// The survey functions only read: nothing is locked, created or written.

// Errors: refused, system.
Result<LockState> inspect_lock(const LockDirectory& directory, const LockName& lock);

// See LockStore::list, but in any order. Skips files that cannot be lock files. Errors: refused, system;
// system too when interrupted or late.
Result<std::vector<LockState>> inspect_all(const LockDirectory& directory, const std::string& prefix,
                                           const std::string& pattern, Instant deadline, Interrupt interrupt);

// Removes the file of a lock that nobody uses any more, after a cooldown or a crash; or all of them, without
// a look at those that are known to be `in_use`. Files without a record of ours stay. Best effort, never
// blocks.
void collect_garbage(const LockDirectory& directory, const std::string& file_name);
void collect_all_garbage(const LockDirectory& directory, const std::vector<LockState>& in_use);
// The same for some of them: see collect_some_garbage.hpp.
void collect_some_garbage(const LockDirectory& directory);

// False if the name of a lock file shows that its lock does not match. Pure.
bool may_match(const std::string& file_name, const std::string& prefix, const std::string& pattern);

}  // namespace klock
