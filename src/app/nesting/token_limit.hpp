// SPDX-License-Identifier: MIT
// Keeps KLOCK_HELD within its limit in a shell that acquires many locks, one after the other.
#pragma once

namespace klock {

// If KLOCK_HELD is full, forgets the oldest token whose hold has ended; see forget_token(). Returns false if
// there is none, so that a new token displaces that of a hold that may still last. Blocks while it asks the
// stores of the holds that have no keeper; asks no more after the first failure.
bool make_room_for_token();

}  // namespace klock
