// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_store.hpp"
#include "store/local/directory/lock_directory.hpp"

namespace klock {

enum class Force { ask, remove };

// LockStore::ask_stop and LockStore::remove. Only root may end the holds of other users.
Result<Eviction> end_by_force(Force force, const LockDirectory& directory, const LockName& lock,
                              const Holder& shown, const StopRequest& request, Instant deadline);

}  // namespace klock
