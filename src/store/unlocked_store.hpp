// SPDX-License-Identifier: MIT
// A store that grants every lock and keeps nothing, for runs that go on without a lock (--if-unavailable
// run).
#pragma once

#include "lease/lock_store.hpp"

#include <memory>

namespace klock {

// Every hold of this store lasts without renewal and has the fence 0, which is below every fence of a real
// store.
std::unique_ptr<LockStore> open_unlocked_store();

}  // namespace klock
