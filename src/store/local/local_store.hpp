// SPDX-License-Identifier: MIT
// The store for the locks of one host. It uses the kernel's open-file-description locks, so there is no
// server, no lease and nothing to renew.
#pragma once

#include "lease/lock_store.hpp"

#include <memory>
#include <string>

namespace klock {

// An empty `directory` means the user's default directory (see klock-stores(7)). Locks in a default directory
// exclude all users of the host.
std::unique_ptr<LockStore> open_local_store(const std::string& directory, const std::string& prefix);

// Opens a store whose locks also exclude those of all stores with the same `cross_user` directory. If
// `cross_user` is empty, no other store is excluded.
std::unique_ptr<LockStore> open_local_store(const std::string& directory, const std::string& prefix,
                                            const std::string& cross_user);

// False only if the default store has no pause of the lock for this user. Takes three system calls then.
bool may_be_paused_by_default(const std::string& lock_key);

// If `directory` is a default directory whose locks fail to exclude other users, returns the reason.
// Otherwise returns nullopt.
std::optional<Finding> missing_exclusion(const std::string& directory);

}  // namespace klock
