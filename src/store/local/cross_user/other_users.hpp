// SPDX-License-Identifier: MIT
// Describes the holders in the cross-user directory for display: who holds and since when, but neither their
// command nor their message.
#pragma once

#include "lease/lock_state.hpp"
#include "store/local/cross_user/cross_user_lock.hpp"

#include <map>
#include <set>
#include <string>
#include <vector>

namespace klock {

// The PublicHold::pid_namespace of `who`.
std::uint32_t pid_namespace_of(const ProcessInfo& who);

// The holders to show: each hold once, and other programs that have the file locked, as /proc/locks names
// them (with an empty id). Errors: system.
Result<std::vector<PublicHold>> holds_of(CrossUserLock& lock);

Holder as_holder(const PublicHold& public_hold);

// Whether `state` has several holders, and holds_of() would add none. Much cheaper than calling holds_of().
bool has_every_hold(const LockState& state, CrossUserLock& lock);

// Adds to `state` the `holds` that it does not have yet.
void add_holds(LockState& state, const std::vector<PublicHold>& holds);

// The file names of the locks in the cross-user directory `path`, each with the number of its slots.
std::map<std::string, std::size_t> cross_user_locks(const std::string& path);

// The lock directories that may contain the record of `hold`. The hold's user controls these paths, and only
// root can see them all. For a hold with a process, this reads all of /proc.
std::set<std::string> directories_of(const PublicHold& hold, const std::string& file_name);

}  // namespace klock
