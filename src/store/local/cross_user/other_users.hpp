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

// The holders to show, each hold once. If klock has no hold there but the file is locked, returns instead the
// other programs that /proc/locks names, or one unknown holder if it names none; all of these have an empty
// id. Errors: system.
//
// A crowd must not look for other programs. A klock that is just taking the lock looks like such a program,
// and each reading of /proc/locks delays that klock, so that still more of the crowd see it.
enum class OtherPrograms { named, ignored };
Result<std::vector<PublicHold>> holds_of(CrossUserLock& lock, OtherPrograms others = OtherPrograms::named);

Holder as_holder(const PublicHold& public_hold);

// A cheap test for whether holds_of() would add no holder to `state`. It is always false if `state` has fewer
// than two holders, or a holder without an id.
bool has_every_hold(const LockState& state, CrossUserLock& lock);

// Adds to `state` the `holds` whose fences it does not have yet. Unless `holds` is empty, also drops the
// holders without an id from `state`.
void add_holds(LockState& state, const std::vector<PublicHold>& holds);

// The file names of the locks in the cross-user directory `path`. The number with each name is one more than
// the highest slot that has a file there, or 0 if no slot has one.
std::map<std::string, std::size_t> cross_user_locks(const std::string& path);

// The lock directories that may contain the record of `hold`. The hold's user controls these paths, and only
// root can see them all. For a hold with a process, this reads all of /proc, and leaves out the processes
// that have no file in the directory `cross_user` open: theirs is another lock of the same name.
std::set<std::string> directories_of(const PublicHold& hold, const std::string& file_name,
                                     const std::string& cross_user);

}  // namespace klock
