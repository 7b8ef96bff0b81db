// SPDX-License-Identifier: MIT
// Finds out whether a Redis server would accept the requests of a session, without changing anything there.
#pragma once

#include "lease/claim.hpp"
#include "store/redis/client/client.hpp"

namespace klock::redis {

// A Redlock needs scripts. The other stores fall back to transactions, which serve only some claims.
enum class Scripting { optional, required };

// Implements Diagnostics::check_access(). Tries a write, and a script on the lock's keys. Blocks until
// `deadline` at most.
Status check_access(const Topology& topology, const std::string& prefix, const Claim& claim,
                    Scripting scripting, const IdleConnections& idle, Instant deadline, Interrupt interrupt);

}  // namespace klock::redis
