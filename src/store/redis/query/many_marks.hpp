// SPDX-License-Identifier: MIT
// Finds and writes the marks of a whole prefix, without scripts. See MarkStore for the contracts.
#pragma once

#include "store/redis/query/lock_reader.hpp"

namespace klock::redis {

// Asks each master with SCAN. Fails if a connection breaks, or if a slot of a Cluster gets another master.
Io<void> scan_mark_keys(const Topology& topology, LockReader& reader, const MarkScan& scan);

Io<std::size_t> merge_mark_keys(LockReader& reader, const std::vector<MarkOfLock>& marks, Instant deadline,
                                Interrupt interrupt);

}  // namespace klock::redis
