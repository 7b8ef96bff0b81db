// SPDX-License-Identifier: MIT
#pragma once

#include "lease/wait_loop.hpp"

#include <optional>
#include <vector>

namespace klock {

// The first release of klock takes names as they are typed. If the spelling is not the normal one, its locks
// and marks are at another key (LockName::legacy_key). Typing the same spelling finds them. For names in
// their normal spelling nothing here costs a request to the store. Errors: the store's.

// The lock as that release knows it; the same one if there is no difference.
LockName legacy_lock(const LockName& lock);

// The states of `lock` and of its legacy_lock(), leaving out a free one. If both are free, only the state of
// `lock`.
Result<std::vector<LockState>> inspect_spellings(LockStore& store, const LockName& lock, Instant deadline,
                                                 Interrupt interrupt);

// Whether that release marks this work in another place: legacy_lock() and Once::typed.
bool has_legacy_marker_key(const LockName& lock, const Once& once);

// The marker in that place; nullopt: there is none, or no such place.
Result<std::optional<Marker>> legacy_marker(LockStore& store, const LockName& lock, const Once& once,
                                            Instant deadline);

// How a caller takes and releases the locks under their normal keys.
struct AcquisitionSteps {
  std::function<Result<AcquireResult>()> acquire;
  std::function<void(const Lease& lease, const std::string& why)> release;
  WaitObserver observer;                           // while a legacy lock is busy
  std::function<void(const Claim&)> on_wait = {};  // called before the legacy lock of a claim is looked at
};

// Runs `steps.acquire` so that it also excludes an older klock. Blocks like acquire() while the legacy lock
// of a claim is in the way, and never holds a legacy lock for that. If an ancestor holds the legacy lock, the
// claim is changed to that lock, so that we do not wait for ourselves.
Result<AcquireResult> acquire_with_legacy_keys(LockStore& store, std::span<Claim> claims,
                                               const WaitPolicy& policy, Interrupt interrupt,
                                               const AcquisitionSteps& steps);

}  // namespace klock
