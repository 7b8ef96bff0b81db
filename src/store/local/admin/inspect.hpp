// SPDX-License-Identifier: MIT
// Reads the state of locks from their files, and removes the files of locks that nobody uses any more.
#pragma once

#include "lease/lock_store.hpp"
#include "store/local/directory/lock_directory.hpp"
#include "util/clock.hpp"
#include "util/interrupt.hpp"
#include "util/result.hpp"

#include <string>
#include <vector>

namespace klock {

// The inspect functions only read: nothing is locked, created or written.

// Errors: refused, system.
Result<LockState> inspect_lock(const LockDirectory& directory, const LockName& lock,
                               QueueDetail detail = QueueDetail::full);

// Like LockStore::list(), but the result is not sorted. Skips files that cannot be lock files. Errors:
// refused, system; an interrupt or a missed deadline is a system error too.
Result<std::vector<LockState>> inspect_all(const LockDirectory& directory, const std::string& prefix,
                                           const std::string& pattern, Instant deadline, Interrupt interrupt);

// Removes the lock file if nobody uses it any more, as after a cooldown or a crash. A file without a record
// of klock's stays. Best effort, never blocks.
void collect_garbage(const LockDirectory& directory, const std::string& file_name);
// Calls collect_garbage() for every lock file, except those of the locks that are known to be `in_use`.
void collect_all_garbage(const LockDirectory& directory, const std::vector<LockState>& in_use);
// Calls collect_garbage() for some of the lock files; see incremental_gc.hpp.
void collect_some_garbage(const LockDirectory& directory);

// Returns false if the file name alone shows that the lock does not match `pattern`. Touches no file.
bool may_match(const std::string& file_name, const std::string& prefix, const std::string& pattern);

}  // namespace klock
