// SPDX-License-Identifier: MIT
// The checks of `klock doctor` for PostgreSQL. klock-doctor(1) lists them.
#pragma once

#include "lease/diagnosis.hpp"
#include "store/postgres/wire/connection.hpp"

#include <memory>

namespace klock::postgres {

// These implement Diagnostics. They read the server's catalogue and settings, and need no rights. examine()
// opens connections of its own.
Result<std::vector<Finding>> examine(const std::shared_ptr<const Target>& target, Duration ttl,
                                     Instant deadline, Interrupt interrupt);
Status check_access(const std::shared_ptr<const Target>& target, Connection& connection, Instant deadline,
                    Interrupt interrupt);

}  // namespace klock::postgres
