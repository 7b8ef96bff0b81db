// SPDX-License-Identifier: MIT
// Keeps two hosts that share a state directory, but not their locks, from running one batch at the same time.
// They meet in byte locks on the empty file `hosts` in that directory; INTERNALS.md has the layout.
#pragma once

#include "store/local/directory/lock_directory.hpp"
#include "util/fd.hpp"

namespace klock {

// See MarkStore::exclude_other_hosts(). `key` stands for the batch. Precondition: both directories exist.
Result<Fd> lock_out_other_hosts(const std::string& state_directory, const LockDirectory& locks,
                                const std::string& key);

}  // namespace klock
