// SPDX-License-Identifier: MIT
// Describes this process to other holders and waiters, and checks their descriptions against this host.
#pragma once

#include "lease/claim.hpp"

#include <string>
#include <string_view>

namespace klock {

// The user's name in /etc/passwd; uid 0 is always "root". For a user without an entry there, returns $LOGNAME
// if it is our own user and the variable is set, and otherwise "uid N".
std::string user_name(uid_t uid);

// Describes this process as the one that runs `program`. Cheap enough for every start, and never fails:
// unknown parts stay empty.
ProcessInfo describe_self(std::string program, std::string message);
// The same for one who steers the jobs of others. Under sudo, the user is "root (sudo by ann)".
ProcessInfo describe_administrator(std::string message);

// Whether `who.pid` belongs to our pid namespace and to this boot.
bool is_from_here(const ProcessInfo& who);

// Whether `who` is_from_here(), and its process is gone or a zombie. Its work may still run.
bool has_exited_here(const ProcessInfo& who);

// Whether a holder and all its work are certainly dead. True only if `who` is_from_here() and all of these
// are gone: its process, any process with the label of the hold or of its guard (hold_label.hpp), and any
// process started under the hold (its KLOCK_TOKEN or KLOCK_HELD has a token with the id `token_id`). False
// for a hold without a process (pid 0). Reads /proc, and is false if some process other than init cannot be
// inspected. Waits up to a second for the guard of a dead keeper.
bool provably_dead(const ProcessInfo& who, std::string_view token_id);

}  // namespace klock
