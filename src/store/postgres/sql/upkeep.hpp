// SPDX-License-Identifier: MIT
// Removes old rows. PostgreSQL expires nothing by itself and klock has no daemon, so clients do this in
// passing.
#pragma once

#include "store/postgres/sql/database.hpp"

namespace klock::postgres {

// Deletes a limited number of rows that nothing needs any more. Waits for no row that is in use.
Status delete_old_rows(Database& database, Limits limits);

// Writes rules::sweep() for those of `records` that have a single entry, all with one request. Leaves out an
// entry that has changed since it was read, or that is in use.
Status sweep_single_entries(Database& database, const std::string& prefix,
                            std::span<const rules::Record> records, Limits limits);

}  // namespace klock::postgres
