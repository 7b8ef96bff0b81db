// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_state.hpp"
#include "store/local/common_lock.hpp"

#include <set>
#include <string>
#include <vector>

namespace klock {

// What people are shown of those who have a lock in the common directory: who and since when, but neither
// command nor message.

// Occupant::pid_namespace of a process that describes itself so.
std::uint32_t pid_namespace_of(const Person& who);

// Those to be shown: each hold once, and other programs that have the file locked, as /proc/locks names them
// (with an empty id). Errors: system.
Result<std::vector<Occupant>> holds_of(CommonLock& lock);

Holder as_holder(const Occupant& occupant);

// Adds those that `state` does not have yet.
void add_holds(LockState& state, const std::vector<Occupant>& holds);

// The file names of the locks in the common directory `path`. With `sweep`, what nobody uses is removed.
std::vector<std::string> common_locks(const std::string& path, bool sweep);

// The directories in which the record of `hold` may lie, on the word of its user and as far as we may know:
// root sees all. Reads all of /proc.
std::set<std::string> directories_of(const Occupant& hold, const std::string& file_name);

}  // namespace klock
