// SPDX-License-Identifier: MIT
// Lets the subcommands that inspect locks accept a file's path for its `klock flock` lock, and shows the
// processes of this host that have locked the file.
#pragma once

#include "lease/lock_store.hpp"

namespace klock {

// Returns the lock of the file that `name` refers to, with LockName::file set. Returns nullopt unless `name`
// is a file's lock name ("flock:/..."), is ".", contains a slash, or names a regular file that is not
// executable. Any other name that begins with "flock:" gives nullopt too.
std::optional<LockName> file_lock_for(const std::string& prefix, const std::string& name);

// Turns a pattern of paths into a pattern of their lock names. Returns nullopt unless `pattern` begins with
// "/" or "./".
std::optional<std::string> file_pattern_for(const std::string& pattern);

// Like make_lock_name(), but without a `key` it returns file_lock_for() in two cases: `name` is a path that
// is no valid lock name, or it is a file's lock name as `list` shows it ("flock:/..."). Errors: usage.
Result<LockName> lock_to_inspect(const std::string& prefix, const std::string& name,
                                 const std::optional<std::string>& key);

// Like LockStore::inspect(). For a lock with LockName::file it reads all of /proc, and adds the processes of
// this host that hold the file, or wait for it, and that the store does not know.
Result<LockState> inspect_lock(LockStore& store, const LockName& lock, Instant deadline, Interrupt interrupt);

// Whether `name` is a path, and this user lacks the rights to see a lock on that file.
bool may_hide_a_lock(const std::string& name);

// Returns one process of this host that has locked the file, or nullopt if none is known. Reads all of /proc.
std::optional<Holder> holder_of_file(const std::string& path);

}  // namespace klock
