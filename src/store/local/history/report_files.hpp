// SPDX-License-Identifier: MIT
// The local store's reports of batches (ReportStore), one file each, beside the records of jobs.
#pragma once

#include "jobs/batch_report.hpp"
#include "store/local/directory/state_directory.hpp"

namespace klock {

// A file is named LOCK~PLACE.report, and has only the report's text. It is rewritten in place under flock(2),
// as a user cannot replace another user's file in a sticky directory. Each write removes some of the files
// that have outlived report_life(). No call waits for more than 200 ms for a file's lock.
class ReportFiles final : public ReportStore {
 public:
  // Touches no file.
  explicit ReportFiles(StateDirectory directory) : directory_(std::move(directory)) {}

  Result<std::vector<StoredReport>> read_reports(const std::vector<ReportName>& names, Instant,
                                                 Interrupt) override;
  Status write_report(const ReportName& name, const TextAt& text_at, Instant, Interrupt) override;
  Result<bool> replace_report(const ReportName& name, const std::string& before, const std::string& after,
                              Instant deadline, Interrupt) override;
  Status remove_reports(const std::vector<ReportName>& names, Instant) override;

 private:
  const StateDirectory directory_;
};

}  // namespace klock
