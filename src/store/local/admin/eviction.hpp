// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_store.hpp"
#include "store/local/directory/lock_directory.hpp"

namespace klock {

// LockStore::evict(). Only root may end the holds of other users. The number of system calls grows in
// proportion to the holders.
std::vector<Result<EvictionResult>> evict_local(const LockDirectory& directory,
                                                const EvictionRequest& request,
                                                std::span<const Holder> holders);

}  // namespace klock
