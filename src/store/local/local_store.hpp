// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_store.hpp"

#include <memory>
#include <string>

namespace klock {

// Locks of this host, from the kernel's open-file-description locks: no server, no lease, nothing to renew.
// `directory` empty: the user's default directory (see klock-stores(7)). Locks in those exclude all users of
// the host.
std::unique_ptr<LockStore> open_local_store(const std::string& directory, const std::string& prefix);

// A store whose locks exclude all stores with the same `common` directory; empty: no other stores.
std::unique_ptr<LockStore> open_local_store(const std::string& directory, const std::string& prefix,
                                            const std::string& cross_user);

// Why the locks in `directory` do not exclude other users though they should; nullopt: all is well.
std::optional<Finding> missing_exclusion(const std::string& directory);

}  // namespace klock
