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

// To be called before anything is acquired. Blocks like acquire() while the old lock of `claim` is in the
// way, and keeps nothing. nullopt: go on; else how the
// acquisition ends, never with a Lease. Where an ancestor holds the old lock, the claim becomes one for that
// lock, so that we do not wait for ourselves.
Result<std::optional<AcquireResult>> await_legacy_lock(LockStore& store, Claim& claim,
                                                       const WaitPolicy& policy, Interrupt interrupt,
                                                       const WaitObserver& observer);

// To be called once all is acquired, as an older klock may have come, or done the work, while we waited.
// True, also when interrupted: give everything back, and await_legacy_lock() again.
Result<bool> is_legacy_lock_in_the_way(LockStore& store, const Claim& claim, Instant deadline,
                                       Interrupt interrupt);

// The reason that is logged for such a release.
inline constexpr char k_legacy_lock_first[] = "given back: an older klock may have come first";

}  // namespace klock
