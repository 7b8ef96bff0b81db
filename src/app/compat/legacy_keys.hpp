// SPDX-License-Identifier: MIT
// Compatibility with klock before 0.1.0, which did not normalize names. For a
// name that is not typed in its normal spelling, that version keeps locks and markers under another key, the
// legacy key (LockName::legacy_key). The functions here find such a lock or marker if the user types the name
// as it was typed for that version.
#pragma once

#include "lease/wait_loop.hpp"

#include <optional>
#include <vector>

namespace klock {

// If the name and the key of --once are in their normal spelling, nothing here costs an extra request to the
// store. The functions pass on the store's errors.

// Returns the lock under its legacy key, or `lock` itself if it has no legacy key.
LockName legacy_lock(const LockName& lock);

// Returns the states of `lock` and of its legacy_lock(), in that order, without those that are free. If both
// are free, returns only the state of `lock`. A legacy lock that the store refuses to show counts as free.
Result<std::vector<LockState>> inspect_with_legacy(LockStore& store, const LockName& lock, Instant deadline,
                                                   Interrupt interrupt);

// Whether klock before 0.1.0 stores the marker of this work under another key, which is made of legacy_lock()
// and Once::typed.
bool has_legacy_marker_key(const LockName& lock, const Once& once);

// Reads the marker under the legacy key. Returns nullopt if there is no such marker or no legacy key, or if
// the store refuses to show the marker.
Result<std::optional<Marker>> legacy_marker(LockStore& store, const LockName& lock, const Once& once,
                                            Instant deadline);

// Removes the marker under the legacy key, and returns whether there was one. A refusal is an error only if
// legacy_marker() finds the marker, as no other marker keeps our runs from their work.
Result<bool> clear_legacy_marker(LockStore& store, const LockName& lock, const Once& once, Instant deadline);

// How a caller takes and releases the locks under their normal keys.
struct AcquisitionSteps {
  std::function<Result<AcquireResult>()> acquire;
  std::function<void(const Lease& lease, const std::string& why)> release;
  WaitObserver observer;                           // called while a legacy lock is busy
  std::function<void(const Claim&)> on_wait = {};  // called before the legacy lock of a claim is checked
};

// Runs `steps.acquire` so that it also excludes klock before 0.1.0. Blocks like acquire() while the legacy
// lock of a claim is in the way, but holds no legacy lock meanwhile. If an ancestor holds the legacy lock,
// the claim is changed to that lock, so that we do not wait for ourselves.
Result<AcquireResult> acquire_with_legacy_keys(LockStore& store, std::span<Claim> claims,
                                               const WaitPolicy& policy, Interrupt interrupt,
                                               const AcquisitionSteps& steps);

}  // namespace klock
