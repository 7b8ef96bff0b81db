// SPDX-License-Identifier: MIT
#pragma once

#include "store/local/cross_user/public_hold.hpp"

#include <optional>
#include <string>
#include <vector>

namespace klock {

// A badge shows that a process holds a lock, on a file that nobody may write to. It consists of shared locks
// on single bytes (byte_locks.hpp), whose offsets encode the data. It disappears with the last copy of the
// descriptor, however the process ends. flock(2) alone is not enough: runs that have joined a hold cannot
// share it, and /proc/locks names neither a keeper's shell nor a process in another container.
//
//   0 | place (14 bits) | id (48)                     is there: 0 alone, 1 a reader, 2 + n in slot n
//   1 | detail (3) | start of the id (27) | value (32)     who it is
//
// Nothing blocks, and nothing here sees the badge of `fd` itself. A badge can be forged.

// 0 or an errno.
int put_holder_tag(int fd, const PublicHold& public_hold);
void remove_holder_tag(int fd);

// Whether a badge excludes `occupant`. Yes, if the kernel does not tell.
bool has_conflicting_tag(int fd, const PublicHold& public_hold);

// Any one badge of this mode, or all badges.
std::optional<PublicHold> any_holder_tag(int fd, Mode mode);
std::vector<PublicHold> all_holder_tags(int fd);
// Only their ids, for a fifth of the queries.
std::vector<std::string> holder_tag_ids(int fd);

}  // namespace klock
