// SPDX-License-Identifier: MIT
// Reads the records of locks, and writes their changes. rules/record.hpp says when a change may be written.
// `prefix` is the store's prefix as the user gave it.
#pragma once

#include "store/postgres/sql/database.hpp"

#include <string>
#include <vector>

namespace klock::postgres {

inline constexpr std::uint64_t k_versions = std::uint64_t{1} << 62;
// A change of a new lock is refused so long after its read. upkeep.cpp keeps the row of an unused lock for
// longer.
inline constexpr Time k_longest_delay = std::chrono::hours(1);

// The ends of an INSERT.
inline constexpr char k_replace_entry[] =
    " ON CONFLICT (lock, id) DO UPDATE SET (version, expires_us, data) = "
    "(excluded.version, excluded.expires_us, excluded.data)";
inline constexpr char k_replace_mark[] =
    " ON CONFLICT (lock, key) DO UPDATE SET (expires_us, data) = "
    "(excluded.expires_us, excluded.data)";

// Has the server plan the usual read and the usual change now, which halves the time of a later hand-over.
void prepare_hand_over(Database& database, Limits limits);

Result<rules::Record> read_record(Database& database, const rules::Query& query, Limits limits);

// See rules::Backend::read_all(). Only a query with `once` gets the pause.
Result<std::vector<rules::Record>> read_records(Database& database, const std::vector<rules::Query>& queries,
                                                Limits limits);
// One record for each of `keys`, in their order, from one snapshot.
Result<std::vector<rules::Record>> read_records(Database& database, const std::vector<std::string>& keys,
                                                Limits limits);

enum class Selection {
  in_use,     // the locks with an entry that has not expired
  expired,    // those with an entry that has expired, and is no cooldown
  abandoned,  // up to 500 of those with an entry that expired over an hour ago
};
// The records have entries, but may lack their headers.
Result<std::vector<rules::Record>> read_records(Database& database, const std::string& prefix,
                                                Selection selection, Limits limits);

// Counts the locks of all prefixes that have an entry which has not expired.
Result<std::size_t> count_locks_in_use(Database& database, Limits limits);

// See rules::Backend::claim_priority().
Result<std::uint64_t> write_priority(Database& database, const std::string& key, Time time, Limits limits);

Result<rules::WriteReply> write_change(Database& database, const std::string& prefix, const std::string& key,
                                       const rules::Record& read, const rules::Change& change, Limits limits);

}  // namespace klock::postgres
