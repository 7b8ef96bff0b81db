// SPDX-License-Identifier: MIT
#include "app/reports/kept_failures.hpp"

#include "app/jobs/job_lookup.hpp"
#include "app/reports/batch_lookup.hpp"
#include "app/reports/pace.hpp"

namespace klock {
namespace {

constexpr int k_most_tries = 100;

Result<std::optional<BatchReport>> report_that_counts(const Context& context, const LockName& batch,
                                                      const std::string& text, Interrupt interrupt) {
  auto report = parse_report(text, batch);
  if (!report) return report;
  KLOCK_TRY(stored, read_records(context, batch.name, interrupt));
  const JobStatus job = job_status(parse_job(stored.records[batch.name]), {}, {}, stored.now_ms);
  // The caller is in the record, so an empty record is one that this user may not read.
  return job.first_start_ms && is_outdated(*report, job, true) ? std::nullopt : report;
}

Result<std::string> next_kept_text(const Context& context, const LockName& batch, BatchReport invocation,
                                   const InvocationEnd& end, const StoredReport& stored,
                                   Interrupt interrupt) {
  invocation.time_ms = boot_ms(BootClock::now());
  const auto own = parse_report(report_text(invocation, batch, stored.now_ms - invocation.time_ms), batch);
  KLOCK_TRY(kept, report_that_counts(context, batch, stored.text, interrupt));
  if (!own || (!kept && own->failed == 0)) return std::string();
  std::vector<ItemFailure> failures = kept ? kept->failures : std::vector<ItemFailure>();
  failures.insert(failures.end(), own->failures.begin(), own->failures.end());
  if (end.review) KLOCK_CHECK(end.review(failures, stored.now_ms));
  KLOCK_CHECK(drop_marked_failures(context, {{&batch, &failures}}, interrupt));
  const BatchReport next = kept_report(kept, *own, std::move(failures));
  return end.has_succeeded && !next.is_kept ? std::string() : report_text(next, batch, 0);
}

}  // namespace

Status keep_failures(const Context& context, const LockName& batch, const BatchReport& invocation,
                     const InvocationEnd& end, Duration time, Interrupt interrupt) {
  ReportStore& store = *context.store->facets().reports;
  const ReportName name{batch, k_report_with_failures};
  // Each further try follows the write of another invocation, so all invocations get through.
  for (int tries = 0; tries < k_most_tries; ++tries) {
    KLOCK_TRY(stored, store.read_reports({name}, BootClock::now() + time, interrupt));
    const std::string& before = stored.front().text;
    KLOCK_TRY(after, next_kept_text(context, batch, invocation, end, stored.front(), interrupt));
    if (after == before) return {};
    KLOCK_TRY(is_replaced, store.replace_report(name, before, after, BootClock::now() + time, interrupt));
    if (is_replaced) return {};
  }
  return failure(ErrorKind::not_ready, "other invocations keep changing the report");
}

}  // namespace klock
