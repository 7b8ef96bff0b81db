// SPDX-License-Identifier: MIT
// Ends the holds of other processes in the local store, by a stop request or by removing the hold.
#pragma once

#include "lease/lock_store.hpp"
#include "store/local/directory/lock_directory.hpp"

namespace klock {

// Implements LockStore::evict(). Only root may end a hold whose record is in another user's lock directory.
// The number of system calls grows in proportion to the number of holders.
std::vector<Result<EvictionResult>> evict_local(const LockDirectory& directory,
                                                const EvictionRequest& request,
                                                std::span<const Holder> holders);

}  // namespace klock
