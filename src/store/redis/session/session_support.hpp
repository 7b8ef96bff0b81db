// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_store.hpp"
#include "store/redis/client/route.hpp"

#include <functional>
#include <string>
#include <utility>

namespace klock::redis {

// Code shared by the sessions with and without scripts.

// The time limit for logging an event, which should not delay anybody.
inline constexpr Duration k_note_time = Milliseconds(300);

inline Milliseconds whole(Duration duration) {
  return std::chrono::ceil<Milliseconds>(duration);
}
inline std::string text(Milliseconds duration) {
  return std::to_string(duration.count());
}

// Of the entry of a hold (HoldEntry::state).
const char* entry_state(const Claim& claim);

// For a session with scripts. The scripts check the server's standing too (scripts/common.lua), but only when
// they take or renew, and with a command that a named user may not be allowed.
std::optional<RoleCheck> role_check(const Topology& topology, const Claim& claim);

// An interrupt is an outcome; everything else that ends a call is an error.
template <class Outcome, class Value>
Result<Outcome> outcome_of(Fault&& fault, Value interrupted) {
  if (fault.cause == Cause::interrupted) return Outcome(interrupted);
  return tl::unexpected(std::move(fault.error));
}

// Tries again until it is known that the hold is over, with pauses, until the deadline.
Result<ReleaseResult> release_with_retry(const std::function<Io<ReleaseResult>()>& once, Instant deadline,
                                         Interrupt interrupt);

// Waits for the end of a hold whose run was asked to release it, which it does once its command has ended.
// Polls `stands`. A fault (system) if the hold still exists at the deadline.
Io<ReleaseResult> await_end(const std::function<Io<bool>()>& stands, Instant deadline, Interrupt interrupt);

}  // namespace klock::redis
