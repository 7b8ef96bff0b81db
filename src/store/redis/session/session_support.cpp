// SPDX-License-Identifier: MIT
#include "store/redis/session/session_support.hpp"

#include "store/redis/schema/record.hpp"

#include <algorithm>

namespace klock::redis {
std::string_view entry_state(const Claim& claim) {
  return claim.detached ? HoldState::detached : claim.for_script ? HoldState::script : HoldState::run;
}

std::optional<RoleCheck> role_check(const Topology& topology, const Claim& claim) {
  const auto* const sentinel = std::get_if<SentinelUrl>(&topology);
  const RedisUrl* const server = sentinel != nullptr ? &sentinel->server : std::get_if<RedisUrl>(&topology);
  if (claim.by_token || (server != nullptr && !server->user.empty())) return RoleCheck{};
  return std::nullopt;
}

bool allows_eviction(const Topology& topology) {
  if (const auto* const sentinel = std::get_if<SentinelUrl>(&topology))
    return sentinel->server.allows_eviction;
  if (const auto* const cluster = std::get_if<ClusterUrl>(&topology))
    return cluster->nodes.front().allows_eviction;
  return std::get<RedisUrl>(topology).allows_eviction;
}

Result<ReleaseResult> release_with_retry(const std::function<Io<ReleaseResult>()>& once, Instant deadline,
                                         Interrupt interrupt) {
  for (Backoff pauses = store_pauses();;) {
    Io<ReleaseResult> released = once();
    if (released) return *released;
    const Fault& fault = released.error();
    const bool hopeless = fault.cause == Cause::interrupted || !is_transient(fault.error.kind);
    const Instant again = BootClock::now() + pauses.next();
    if (hopeless || again >= deadline)
      return outcome_of<ReleaseResult>(std::move(released).error(), ReleaseResult{Released::interrupted});
    if (!sleep_until(again, interrupt)) return ReleaseResult{Released::interrupted};
  }
}

Io<ReleaseResult> await_end(const std::function<Io<bool>()>& stands, Instant deadline, Interrupt interrupt) {
  for (Backoff pauses = store_pauses();;) {
    const Instant next = std::min(deadline, BootClock::now() + pauses.next());
    if (!sleep_until(next, interrupt)) return ReleaseResult{Released::interrupted};
    KLOCK_TRY(it_stands, stands());
    if (!it_stands) return ReleaseResult{Released::done};
    if (BootClock::now() >= deadline)
      return fault(Cause::final, ErrorKind::system, "the process that keeps it did not release it in time",
                   "it will release once its command has stopped");
  }
}

}  // namespace klock::redis
