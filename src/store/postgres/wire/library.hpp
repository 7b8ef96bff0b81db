// SPDX-License-Identifier: MIT
// Prepares the process for libpq, and gives a statically linked libpq the functions that it lacks.
#pragma once

namespace klock::postgres {

// Call it before each connection. It keeps libpq from reading openssl.cnf, which can ask for modules that a
// static program must not load. Thread-safe.
void prepare_libpq();

}  // namespace klock::postgres
