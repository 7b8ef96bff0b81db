// SPDX-License-Identifier: MIT
// The local store's record of the newest request of --latest, in a file beside the lock file.
#pragma once

#include "store/local/directory/lock_directory.hpp"

#include <string>

namespace klock {

// Implements NewestStore::raise_newest() for the lock with this key. Does not block. The file is named like
// the lock file, with ".last" in place of ".lock". A call that creates it also removes some expired ones.
Result<std::string> raise_newest_in(const LockDirectory& directory, const std::string& key,
                                    const std::string& text);

}  // namespace klock
