// SPDX-License-Identifier: MIT
// What others see of a batch: the reports of its invocations, combined. All functions are pure.
#pragma once

#include "jobs/batch_report.hpp"
#include "jobs/job_record.hpp"

#include <span>

namespace klock {

struct JobStatus;

struct BatchReports {
  std::vector<BatchReport> running = {};  // of the invocations that hold the batch's name
  std::vector<BatchReport> last = {};
  bool is_under_way = false;  // an invocation holds the name, with or without a report
  std::int64_t now_ms = 0;    // by the store's clock
};

struct BatchCounts {
  std::size_t items = 0, done = 0;
  std::optional<Milliseconds> remaining = {};
};

struct BatchStatus {
  // nullopt while the invocations under way have no report: they are new, or of another user.
  std::optional<BatchCounts> counts = {};
  std::size_t failed = 0;                  // includes the failures that are not listed
  std::vector<ItemFailure> failures = {};  // at most k_most_failures, the newest first
  bool is_under_way = false;
  std::map<std::string, std::size_t> done_by_invocation =
      {};  // for each running report, by the id of its hold
  std::optional<JobRun> left_invocation =
      {};                     // the last invocation, if that has only left items, and so has no result
  bool is_mended = false;     // items have failed in the job's last run, and all of them have been done since
  bool has_last_run = false;  // a report is that of the job's last run, which has failed
  std::string dismissal = {};  // the command that dismisses the failures; only app/reports sets it

  bool has_running_report() const { return !done_by_invocation.empty(); }
};

using Batches = std::map<std::string, BatchStatus>;  // by the keys of their locks
// nullptr: `lock` is no batch.
inline const BatchStatus* find_batch(const Batches& batches, const LockName& lock) {
  const auto found = batches.find(lock.key);
  return found == batches.end() ? nullptr : &found->second;
}

// The reports that may count while `holders` have the lock `batch`: the two last ones, and one for each hold.
std::vector<ReportName> report_names(const LockName& batch, const std::vector<Holder>& holders);
// `stored` has one element for each of report_names(). Damaged reports are left out.
BatchReports parse_reports(const LockName& batch, const std::vector<Holder>& holders,
                           std::span<const StoredReport> stored);

// Whether the job's success has ended this last report, or `jobs --forget` has missed it. `has_failures`: not
// all of its listed failures are over.
bool is_outdated(const BatchReport& report, const JobStatus& job, bool has_failures);
void drop_outdated(BatchReports& reports, const JobStatus& job, bool has_failures);

// The failures of all reports, the newest first. Of the failures of one item, the newest stays.
std::vector<ItemFailure> distinct_failures(const BatchReports& reports);

// The report that follows `kept` in the place k_report_with_failures. `failures` are those of both reports
// that are not over. Precondition: `kept` is set, or `invocation` has a failure.
BatchReport kept_report(const std::optional<BatchReport>& kept, const BatchReport& invocation,
                        std::vector<ItemFailure> failures);

// One text for the report `name` from those of two directories: the newer one, with the failures of both.
std::string merge_reports(const ReportName& name, const std::string& one, const std::string& other);

// `failures` are those of distinct_failures() that have no mark by now. nullopt if there is no report.
std::optional<BatchStatus> batch_status(const BatchReports& reports, std::vector<ItemFailure> failures,
                                        const JobStatus& job);

// Adds the batch of another user that has the same name. The counts are those of a running invocation, and
// else stay.
void add_batch(BatchStatus& batch, BatchStatus other);

}  // namespace klock
