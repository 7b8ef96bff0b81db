// SPDX-License-Identifier: MIT
// Lets status, wait and force-release accept any name that `list` shows, even if the lock was taken with
// --key. They accept the path of a locked file too.
#pragma once

#include "app/context.hpp"

#include <vector>

namespace klock {

// For a caller that asks about many names: the store is listed only once, and this caches the list.
using ListOfLocks = std::optional<std::vector<LockState>>;

// Returns the locks that were taken with --key under the name of `lock`, except `lock` itself. If the name is
// the path of a locked file, returns only that file's lock. Blocks until `deadline` at most. A user who may
// not list locks gets an empty result. Errors: the store's; after an error the caller must not report the
// name as free.
Result<std::vector<LockState>> locks_listed_as(const Context& context, const LockName& lock, Instant deadline,
                                               Interrupt interrupt, ListOfLocks* all = nullptr);

// Returns the state of `lock`, or locks_listed_as() if `lock` is free, was not chosen by --key
// (`is_exact`), and there are such locks. The result is never empty. Each request has --store-timeout.
// Errors: the store's.
Result<std::vector<LockState>> inspect_by_name(const Context& context, const LockName& lock, bool is_exact,
                                               ListOfLocks* all = nullptr);

// Reads the name of `lock` as a path, and returns the state of that file's `klock flock` lock, or nullopt if
// the name does not look like a path, the file is not locked, the store refuses to tell, or `lock` is the
// file's lock already. locks_listed_as() finds this lock too. Errors: the store's.
Result<std::optional<LockState>> held_file_of(const Context& context, const LockName& lock, Instant deadline,
                                              Interrupt interrupt);

// Call this for a name that was found free. Warns if it is the path of a file whose lock this user cannot
// see.
void warn_of_hidden_file(const Context& context, const std::string& name);

// Returns the only lock in `namesakes`, which must not be empty. Errors: usage, if there are several.
Result<LockName> only_one_of(const Context& context, const std::vector<LockState>& namesakes);

}  // namespace klock
