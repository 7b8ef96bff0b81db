// SPDX-License-Identifier: MIT
// The times that follow from the length of a lease: when it ends, when it is renewed, and how long an outage
// of the store a running job survives. Pure arithmetic.
#pragma once

#include "util/clock.hpp"

namespace klock {

// The longest pause between two tries of a renewal that fails.
inline constexpr Duration k_longest_renewal_pause = std::chrono::milliseconds(500);

// The time until which a lease of length `ttl` is sure to last, if the request for it was sent at `sent`.
Instant lease_deadline(Instant sent, Duration ttl);

// The inverse of lease_deadline(): when the request was sent. `deadline` must not be k_never.
Instant lease_start(Instant deadline, Duration ttl);

// The time between two renewals: a third of the lease, and at most 10 s, so that nearly all of a long lease
// is left when an outage begins.
Duration renewal_interval(Duration ttl);

// How long one try of a renewal may take. One stalled connection must not use up the whole lease.
Duration renewal_timeout(Duration ttl);

// How long a holder may take to notice that the store is back.
Duration time_to_reconnect(Duration ttl);

// The longest outage that a job is sure to survive, whenever the outage begins. The job is told to stop
// `kill_after` before its lease ends. Never negative.
Duration survivable_outage(Duration ttl, Duration kill_after);

// A lease with which a job survives `outage`, rounded up to a multiple of 30 s.
Duration ttl_to_survive(Duration outage, Duration kill_after);

}  // namespace klock
