// SPDX-License-Identifier: MIT
// The records of jobs (jobs/job_record.hpp) and the pauses, as rows of klock.marks. The column `lock`
// of a record has a text that stored_key() never gives.
#pragma once

#include "jobs/job_record.hpp"
#include "store/postgres/sql/database.hpp"
#include "store/postgres/sql/statement.hpp"

namespace klock::postgres {

// A statement that appends `lines`, unless they are empty, once for each row of `from`.
std::string append_job_sql(Values& values, const std::string& prefix, const std::string& name,
                           const std::string& lines, const std::string& from);

// See JobStore.
Result<StoredJobs> read_job_rows(Database& database, const std::string& prefix, const std::string& name,
                                 Limits limits);
Status append_job_row(Database& database, const std::string& prefix, const std::string& name,
                      const std::string& lines, Limits limits);
Result<bool> delete_job_row(Database& database, const std::string& prefix, const std::string& name,
                            Limits limits);
Status write_pause(Database& database, const std::string& lock_key, const ProcessInfo& who, Duration time,
                   Limits limits);

// Applies tidy_jobs(). Reads only the long records, unless there are too many.
Status tidy_job_rows(Database& database, const std::string& prefix, Limits limits);

}  // namespace klock::postgres
