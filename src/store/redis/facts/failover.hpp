// SPDX-License-Identifier: MIT
// How long Sentinels and a Cluster take to replace a master that has failed, for the doctor. Pure.
#pragma once

#include "lease/diagnosis.hpp"
#include "store/redis/facts/server_facts.hpp"

#include <cstdint>

namespace klock::redis {

// The "failover" finding, with Finding::failover. `down_after_ms`: as a Sentinel reports it; untrusted.
Finding sentinel_failover(std::int64_t down_after_ms);

// The same for a server of a Cluster. Unknown if `facts` lack cluster-node-timeout.
Finding cluster_failover(const ServerFacts& facts);

}  // namespace klock::redis
