// SPDX-License-Identifier: MIT
// Holder tags show who holds a cross-user lock, on a file that nobody may write to.
#pragma once

#include "store/local/cross_user/public_hold.hpp"

#include <optional>
#include <string>
#include <vector>

namespace klock {

// A holder tag consists of shared locks on single bytes (byte_locks.hpp), whose offsets encode the data. It
// disappears with the last copy of the descriptor, however the process ends. flock(2) alone is not enough:
// runs that have joined a hold cannot share it, and /proc/locks names neither a keeper's shell nor a process
// in another container.
//
// One byte says that the process holds the lock. Its `place` is 0 for an exclusive holder, 1 for a reader,
// and 2 + n for the holder of slot n. Its offset is:
//
//   0 | place (14 bits) | hold id (48)
//
// One more byte for each detail (user, pid, fence and so on) says who the holder is:
//
//   1 | kind of detail (3 bits) | start of the hold id (27) | value (32)
//
// A process that has joined an exclusive hold, and has found no rival, confirms that hold with one more byte.
// That byte lies among the details of the kind `joined`, at the offset of the hold's fence.
//
// Nothing blocks, and no function sees the holder tag of `fd` itself. A holder tag can be forged.

// Returns 0 or an errno.
int put_holder_tag(int fd, const PublicHold& public_hold);
void remove_holder_tag(int fd);

// Whether a holder tag conflicts with `public_hold`. Also true if the kernel's query fails.
bool has_conflicting_tag(int fd, const PublicHold& public_hold);

// Returns an arbitrary holder tag of this mode.
std::optional<PublicHold> any_holder_tag(int fd, Mode mode);
// Whether any holder tag belongs to a run that has joined a hold. This takes one query.
bool has_joined_tag(int fd);

// Vouches that the exclusive hold with this fence has no rival, for as long as the holder tag of `fd` lasts.
void confirm_hold(int fd, std::uint64_t fence);
bool is_confirmed(int fd, std::uint64_t fence);

std::vector<PublicHold> all_holder_tags(int fd);
// The ids of all holder tags. This needs about a fifth of the kernel queries of all_holder_tags().
std::vector<std::string> holder_tag_ids(int fd);

}  // namespace klock
