// SPDX-License-Identifier: MIT
// How long Sentinels and a Cluster take to replace a master that has failed, for the doctor. Does no I/O.
#pragma once

#include "lease/diagnosis.hpp"
#include "store/redis/facts/server_facts.hpp"

#include <cstdint>

namespace klock::redis {

// The "failover" finding for Sentinels, with Finding::failover set. `down_after_ms` is a Sentinel's setting
// down-after-milliseconds, and is not trusted to be in range.
Finding sentinel_failover(std::int64_t down_after_ms);

// The "failover" finding for a server of a Cluster. Its severity is unknown if `facts` lack
// cluster-node-timeout.
Finding cluster_failover(const ServerFacts& facts);

}  // namespace klock::redis
