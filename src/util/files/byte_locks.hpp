// SPDX-License-Identifier: MIT
// Locks on byte ranges of a file: the kernel's open-file-description locks (fcntl(2), F_OFD_*).
#pragma once

#include <fcntl.h>
#include <sys/types.h>

#include <optional>

namespace klock {

// A lock belongs to the open file description, so every copy of the descriptor shares it, in whatever
// process. The lock ends with an explicit unlock, or when the last copy is closed. The locks of one
// description never conflict with each other, and find_lock() does not report them to that description.
enum class ByteLock : short { shared = F_RDLCK, exclusive = F_WRLCK };

struct ByteRange {
  off_t start = 0;
  off_t length = 0;  // 0: up to the largest offset
};

// Returns 0 if the range is now locked, EAGAIN if another description has a conflicting lock, or another
// errno. Does not block.
int try_lock_bytes(int fd, ByteRange range, ByteLock kind);

// Blocks until the range is locked, with no time limit. Returns 0 or an errno; EINTR if a signal handler ran.
int wait_lock_bytes(int fd, ByteRange range, ByteLock kind);

// Unlocks the range. Reports no error, because on a valid descriptor an unlock can fail only when it splits a
// locked range in two, which klock never does.
void unlock_bytes(int fd, ByteRange range);

struct ForeignLock {
  ByteRange range;
  ByteLock kind;
};

// Sets `found` to some lock of another description that overlaps `range` and conflicts with `kind`, or to
// nullopt if there is none. With the kind `shared`, only exclusive locks are found. Returns 0 or an errno.
// Does not block, takes no lock, and works on a read-only descriptor.
int find_lock(int fd, ByteRange range, ByteLock kind, std::optional<ForeignLock>& found);

}  // namespace klock
