// SPDX-License-Identifier: MIT
// What outlives the holds of a lock, and needs no rule: finding and removing marks of --once, the reports
// of batches, and the newest request of --latest. See MarkStore, ReportStore and NewestStore for the
// contracts.
#pragma once

#include "jobs/batch_report.hpp"
#include "store/postgres/sql/database.hpp"

namespace klock::postgres {

// The column `data` of a mark. It has the keys that stored_key() cuts, for a scan.
std::string mark_data(const std::string& lock_key, const rules::StoredMark& mark);

Status scan_mark_rows(Database& database, const MarkScan& scan);
Result<std::size_t> merge_mark_rows(Database& database, const std::vector<MarkOfLock>& marks, Limits limits);

Result<BriefMarks> find_marks(Database& database, const std::vector<MarkName>& marks, Limits limits);

Status extend_mark_rows(Database& database, const std::vector<MarkName>& marks, Duration keep, Limits limits);
Result<bool> delete_mark(Database& database, const std::string& lock_key, const std::string& key,
                         Limits limits);
Status delete_marks(Database& database, const std::vector<MarkName>& marks, Commit commit, Limits limits);

Result<std::vector<StoredReport>> read_report_rows(Database& database, const std::vector<ReportName>& names,
                                                   Limits limits);
Status write_report_row(Database& database, const ReportName& name, const ReportStore::TextAt& text_at,
                        Limits limits);
Result<bool> replace_report_row(Database& database, const ReportName& name, const std::string& before,
                                const std::string& after, Limits limits);
Status delete_report_rows(Database& database, const std::vector<ReportName>& names, Limits limits);

// Replaces the row of `name`. Precondition: that of Database::write().
Status put_mark_row(Database& database, const MarkName& name, Time expires, std::string data, Commit commit,
                    Limits limits);
// Returns the server's time. This is the least read that Database::write() needs.
Result<Time> read_time(Database& database, Limits limits);

Result<std::string> raise_newest_text(Database& database, const std::string& lock_key,
                                      const std::string& text, Limits limits);

}  // namespace klock::postgres
