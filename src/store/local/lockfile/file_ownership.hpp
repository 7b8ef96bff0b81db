// SPDX-License-Identifier: MIT
#pragma once

#include "store/local/lockfile/lock_file.hpp"

namespace klock {

// Other programs have files called NAME.lock too. A file's origin decides what klock may do with it.
enum class FileOwnership {
  klock,     // written, and removed when nobody needs it
  borrowed,  // it was there, and empty: written, and emptied again
  foreign    // it has somebody else's content: never touched
};

// A file that klock makes has the sticky bit, which takes no room and is there from the start. One without is
// klock's if it has records (the first release sets no such bit), or lies in a default directory.
FileOwnership ownership_of(const LockFile& file);

// Errors: refused, if the file is foreign.
Status refuse_foreign(const LockFile& file);

// Removes or empties the file, as its origin allows. Best effort. Precondition: as LockFile::unlink_now().
void dispose_of(LockFile& file);

// Disposes of the file at `path` if nobody holds it, waits for it or is kept out by its cooldown. Best
// effort, never blocks.
void tidy_up(const std::string& path);

}  // namespace klock
