// SPDX-License-Identifier: MIT
// What outlives the holds of a lock, and needs no rule: finding and removing markers of --once, and the
// newest request of --latest. See MarkerStore and NewestStore for the contracts.
#pragma once

#include "lease/facets.hpp"
#include "store/postgres/sql/database.hpp"

namespace klock::postgres {

Result<std::vector<bool>> find_markers(Database& database, const std::vector<MarkerName>& markers,
                                       Limits limits);

Result<bool> delete_marker(Database& database, const std::string& lock_key, const std::string& key,
                           Limits limits);
Status delete_markers(Database& database, const std::vector<MarkerName>& markers, Limits limits);

Result<std::string> raise_newest_text(Database& database, const std::string& lock_key,
                                      const std::string& text, Limits limits);

}  // namespace klock::postgres
