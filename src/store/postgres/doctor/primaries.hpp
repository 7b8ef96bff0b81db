// SPDX-License-Identifier: MIT
// The check that no two servers of a URL accept writes, as each would grant the same lock.
#pragma once

#include "store/postgres/doctor/checks.hpp"
#include "store/postgres/wire/target.hpp"

namespace klock::postgres {

// Logs in at each host in turn, and returns by `deadline`. A host that does not answer is no primary.
Finding count_primaries(const Target& target, Instant deadline, Interrupt interrupt);

}  // namespace klock::postgres
