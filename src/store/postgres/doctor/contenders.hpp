// SPDX-License-Identifier: MIT
// Tries out the one thing on which klock's exclusion rests: of two changes to the same record, one fails.
#pragma once

#include "lease/diagnosis.hpp"
#include "store/postgres/sql/database.hpp"

namespace klock::postgres {

// Lets two connections race several times for a row of klock.locks that no lock uses, and removes that row.
// Starts a thread. Precondition: klock's tables exist.
Finding try_contenders(const MadeTarget& target, Limits limits);

}  // namespace klock::postgres
