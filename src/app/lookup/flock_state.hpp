// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_store.hpp"

namespace klock {

// For the subcommands that look at locks: the path of a file stands for its lock of `klock flock`.

// The lock of the file that `name` may mean, with LockName::file. nullopt: it does not look like a lock file.
std::optional<LockName> file_lock_for(const std::string& prefix, const std::string& name);

// A pattern for the names of the files that match `pattern`; nullopt: it does not look like a path.
std::optional<std::string> file_pattern_for(const std::string& pattern);

// Like make_lock_name(), but a path that is no valid name, and a name that `list` shows for a file, give
// file_lock_for(). Errors: usage.
Result<LockName> lock_to_look_at(const std::string& prefix, const std::string& name,
                                 const std::optional<std::string>& key);

// Like LockStore::inspect(), for a lock with LockName::file. Adds the processes of this host that hold the
// file, or wait for it, and that the store does not know. Reads all of /proc.
Result<LockState> inspect_file(LockStore& store, const LockName& lock, Instant deadline, Interrupt interrupt);

// One process of this host that holds the file; nullopt: none is known. Reads all of /proc.
std::optional<Holder> holder_of_file(const std::string& path);

}  // namespace klock
