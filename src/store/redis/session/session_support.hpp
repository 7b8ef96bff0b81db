// SPDX-License-Identifier: MIT
// Code that ScriptSession and TransactionSession share.
#pragma once

#include "lease/lock_store.hpp"
#include "store/redis/client/route.hpp"

#include <functional>
#include <string>
#include <utility>

namespace klock::redis {

// The time limit for best-effort requests that should delay nobody, such as updating the index or publishing
// a message.
inline constexpr Duration k_log_time = Milliseconds(300);

inline Milliseconds whole(Duration duration) {
  return std::chrono::ceil<Milliseconds>(duration);
}
inline std::string text(Milliseconds duration) {
  return std::to_string(duration.count());
}

// The state (HoldEntry::state) with which a hold of this claim begins.
std::string_view entry_state(const Claim& claim);

// The role check that a ScriptSession needs for its connections, if any. The scripts check the server's role
// themselves (scripts/common.lua), but only when they take or renew a lock, and with a command (INFO) that an
// ACL user may not be allowed to run. So a check is returned in two cases: the claim has Claim::by_token, or
// the URL names a user and is not that of a Cluster.
std::optional<RoleCheck> role_check(const Topology& topology, const Claim& claim);

bool allows_eviction(const Topology& topology);  // see RedisUrl::allows_eviction

// Converts a fault into a result: an interrupt gives the outcome `interrupted`, and any other fault an error.
template <class Outcome, class Value>
Result<Outcome> outcome_of(Fault&& fault, Value interrupted) {
  if (fault.cause == Cause::interrupted) return Outcome(interrupted);
  return Unexpected(std::move(fault.error));
}

// Calls `once`, which makes one try at the release, again and again with pauses until it returns an answer or
// a permanent error. Gives up at the deadline, and at once when interrupted.
Result<ReleaseResult> release_with_retry(const std::function<Io<ReleaseResult>()>& once, Instant deadline,
                                         Interrupt interrupt);

// Waits for the end of a hold after we have asked its run to release it, which that run does once its command
// has ended. Polls `stands`, which says whether the hold still exists. Returns a fault (ErrorKind::system) if
// the hold still exists at the deadline.
Io<ReleaseResult> await_end(const std::function<Io<bool>()>& stands, Instant deadline, Interrupt interrupt);

}  // namespace klock::redis
