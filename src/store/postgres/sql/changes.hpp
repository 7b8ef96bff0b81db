// SPDX-License-Identifier: MIT
// Writes the changes of many locks in one statement, under the conditions of rules/record.hpp.
#pragma once

#include "store/postgres/sql/database.hpp"

#include <string>
#include <vector>

namespace klock::postgres {

// See rules::Backend::write_all(). It leaves out the events with Event::Scope::statistics, and answers
// `conflict` for a change that adds to the record of a job. `prefix` is as the user gave it.
Result<std::vector<rules::WriteReply>> write_changes(Database& database, const std::string& prefix,
                                                     const std::vector<rules::Write>& writes, Limits limits);

}  // namespace klock::postgres
