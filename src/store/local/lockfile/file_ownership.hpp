// SPDX-License-Identifier: MIT
// Tells klock's lock files from other programs' files called NAME.lock, and removes only klock's own.
#pragma once

#include "store/local/lockfile/lock_file.hpp"

namespace klock {

// Whose file it is decides what klock may do with it.
enum class FileOwnership {
  klock,     // klock writes to the file, and removes it when nobody needs it
  borrowed,  // the file existed and was empty: klock writes to it, and empties it afterwards
  foreign    // the file has another program's content: klock leaves it alone
};

// A file that klock creates has the sticky bit, which takes no disk space and is there from the start. A file
// without the bit is klock's if it has records and is not borrowed. A file with other content is foreign,
// unless it has the bit and a name that begins with "klock:". Every file in a default directory is klock's.
// The bit also keeps cleaners of temporary files away.
FileOwnership ownership_of(const LockFile& file);

// Errors: refused, if the file is foreign.
Status refuse_foreign(const LockFile& file);

// Acts on the file's FileOwnership: `klock` is removed, `borrowed` is emptied, and `foreign` keeps its
// content. A `klock` file on which another program has flock(2) is only emptied, unless its name begins with
// "klock:". Best effort. The precondition is that of LockFile::unlink_now().
void dispose_of(LockFile& file);

// Calls dispose_of() on the file at `path` if no process holds the lock or waits for it, and no cooldown or
// detached hold reserves it. Best effort, never blocks. The last process that uses a lock calls this. The
// file of an expired hold stays until a later klock comes across it, at the latest until a full `list`.
void tidy_up(const std::string& path);

}  // namespace klock
