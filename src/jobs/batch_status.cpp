// SPDX-License-Identifier: MIT
#include "jobs/batch_status.hpp"

#include "jobs/job_status.hpp"

#include <algorithm>
#include <set>

namespace klock {
namespace {

constexpr std::size_t k_last_reports = 2;

bool is_of_failed_run(const BatchReport& report, const JobStatus& job) {
  return job.has_failed && job.runs.front().hold == report.id;
}

// Calls with the same list count the same items, and the highest count is the freshest. Among different
// lists, that with the most work ahead tells best how far the batch is.
BatchCounts counts_of_running(const BatchReports& reports) {
  std::map<std::pair<std::string_view, std::size_t>, BatchCounts> lists;
  for (const BatchReport& report : reports.running) {
    const BatchCounts counts{report.items, report.done,
                             report.estimate ? report.estimate->remaining_at(reports.now_ms) : std::nullopt};
    BatchCounts& best = lists.try_emplace({report.key, report.items}, counts).first->second;
    if (counts.done > best.done || (counts.done == best.done && !best.remaining)) best = counts;
  }
  const auto undone = [](const auto& list) { return list.second.items - list.second.done; };
  return std::ranges::max_element(lists, {}, undone)->second;
}

// A later run without a report, such as that of a killed invocation, must not be hidden.
std::optional<JobRun> left_invocation_of(const BatchReport& report, const JobStatus& job) {
  const bool has_later_run = !job.runs.empty() && job.runs.front().start_ms > report.time_ms;
  if (!report.only_left || has_later_run || is_of_failed_run(report, job)) return std::nullopt;
  return JobRun{.id = report.id,
                .hold = report.id,
                .key = job.lock.key,
                .user = report.user,
                .host = report.host,
                .start_ms = report.start_ms,
                .held = Milliseconds(report.time_ms - report.start_ms),
                .result = std::to_string(report.items - report.done) + " left"};
}

// Nobody knows which items the `unlisted` failures are. But a list of `counts` that has room for all that
// have failed, and for the `listed` ones among those that are left, is taken to include them.
std::size_t remaining_unlisted(std::size_t unlisted, std::size_t listed, std::size_t most_failed,
                               const BatchCounts& counts) {
  const std::size_t left = counts.items - std::min(counts.done, counts.items);
  return counts.items >= most_failed && listed <= left ? std::min(unlisted, left - listed) : unlisted;
}

// The result has the newest first. Of failures with the same time, the earlier one in `failures` is the
// newer.
std::vector<ItemFailure> newest_of_each_item(std::vector<ItemFailure> failures) {
  std::ranges::stable_sort(failures, std::ranges::greater(), &ItemFailure::time_ms);
  std::set<std::string> seen;
  std::vector<ItemFailure> distinct;
  for (ItemFailure& failure : failures)
    if (seen.insert(failure.lock).second) distinct.push_back(std::move(failure));
  return distinct;
}

}  // namespace

std::vector<ReportName> report_names(const LockName& batch, const std::vector<Holder>& holders) {
  std::vector<ReportName> names{{batch, k_report_with_failures}, {batch, k_report_without_failures}};
  for (const Holder& holder : holders)
    if (!holder.cooldown && !holder.foreign && report_life(holder.id)) names.push_back({batch, holder.id});
  return names;
}

BatchReports parse_reports(const LockName& batch, const std::vector<Holder>& holders,
                           std::span<const StoredReport> stored) {
  BatchReports reports{.now_ms = stored.front().now_ms};
  for (std::size_t i = 0; i < stored.size(); ++i)
    if (auto report = parse_report(stored[i].text, batch))
      (i < k_last_reports ? reports.last : reports.running).push_back(*std::move(report));
  // An invocation stores its last report just before its release.
  const auto is_invocation = [&](const Holder& holder) {
    return holder.shares && !holder.cooldown &&
           std::ranges::count(reports.last, holder.id, &BatchReport::id) == 0;
  };
  reports.is_under_way = !reports.running.empty() || std::ranges::any_of(holders, is_invocation);
  return reports;
}

// Another invocation may succeed between the report and the release of an invocation that fails. The record
// then has the failure as the last result.
bool is_outdated(const BatchReport& report, const JobStatus& job, bool has_failures) {
  const bool outlasts_success = report.is_kept && (has_failures || report.unlisted > 0);
  const bool is_recent = job.first_start_ms && job.first_start_ms <= report.time_ms &&
                         (outlasts_success || job.last_success_ms < report.time_ms);
  return !is_recent && !is_of_failed_run(report, job);
}

void drop_outdated(BatchReports& reports, const JobStatus& job, bool has_failures) {
  std::erase_if(reports.last,
                [&](const BatchReport& report) { return is_outdated(report, job, has_failures); });
}

std::vector<ItemFailure> distinct_failures(const BatchReports& reports) {
  std::vector<ItemFailure> failures;
  for (const auto* some : {&reports.running, &reports.last})
    for (const BatchReport& report : *some)
      failures.insert(failures.end(), report.failures.rbegin(), report.failures.rend());
  return newest_of_each_item(std::move(failures));
}

BatchReport kept_report(const std::optional<BatchReport>& kept, const BatchReport& invocation,
                        std::vector<ItemFailure> failures) {
  BatchReport next = invocation.failed > 0 ? invocation : *kept;
  next.estimate.reset();
  std::ranges::reverse(failures);
  failures = newest_of_each_item(std::move(failures));
  const std::size_t listed = std::min(failures.size(), k_most_failures);
  next.unlisted = std::max({kept ? kept->dropped() : 0, invocation.dropped(), failures.size() - listed});
  next.most_failed = std::max({kept && kept->dropped() > 0 ? std::max(kept->most_failed, kept->failed) : 0,
                               invocation.failed, failures.size()});
  next.unlisted =
      remaining_unlisted(next.unlisted, listed, next.most_failed, {invocation.items, invocation.done});
  next.failures.assign(failures.rend() - static_cast<std::ptrdiff_t>(listed), failures.rend());
  next.is_kept = listed + next.unlisted > 0;
  if (!next.is_kept) next.failed = 0;
  return next;
}

std::string merge_reports(const ReportName& name, const std::string& one, const std::string& other) {
  if (one.empty() || other.empty()) return one + other;
  auto older = parse_report(one, name.batch), newer = parse_report(other, name.batch);
  if (!older || !newer) return older ? one : other;
  if (older->time_ms > newer->time_ms) older.swap(newer);
  if (name.place != k_report_with_failures) return report_text(*newer, name.batch, 0);
  std::vector<ItemFailure> failures = older->failures;
  failures.insert(failures.end(), newer->failures.begin(), newer->failures.end());
  return report_text(kept_report(older, *newer, std::move(failures)), name.batch, 0);
}

void add_batch(BatchStatus& batch, BatchStatus other) {
  if (other.has_running_report() && !batch.has_running_report()) batch.counts = other.counts;
  batch.done_by_invocation.merge(other.done_by_invocation);
  batch.is_under_way |= other.is_under_way;
  batch.failed += other.failed;
  std::ranges::move(other.failures, std::back_inserter(batch.failures));
  batch.failures.resize(std::min(batch.failures.size(), k_most_failures));
  if (!other.dismissal.empty()) batch.dismissal += (batch.dismissal.empty() ? "" : "; ") + other.dismissal;
}

std::optional<BatchStatus> batch_status(const BatchReports& reports, std::vector<ItemFailure> failures,
                                        const JobStatus& job) {
  if (reports.running.empty() && reports.last.empty()) return std::nullopt;
  BatchStatus batch{.is_under_way = reports.is_under_way};
  std::size_t dropped = 0, most_failed = 0;
  for (const BatchReport& report : reports.running) {
    dropped = std::max(dropped, report.dropped());
    batch.done_by_invocation[report.id] = report.done_here;
  }
  for (const BatchReport& report : reports.last) {
    dropped = std::max(dropped, report.dropped());
    most_failed = std::max({most_failed, report.most_failed, report.failed});
    batch.has_last_run |= is_of_failed_run(report, job);
    batch.is_mended |=
        is_of_failed_run(report, job) && report.failed_here > 0 && report.dropped() == 0 && failures.empty();
  }
  if (!reports.running.empty()) {
    batch.counts = counts_of_running(reports);
  } else if (!reports.is_under_way) {
    const BatchReport& newest = *std::ranges::max_element(reports.last, {}, &BatchReport::time_ms);
    batch.counts = {newest.items, newest.done};
    batch.left_invocation = left_invocation_of(newest, job);
  }
  if (batch.counts) dropped = remaining_unlisted(dropped, failures.size(), most_failed, *batch.counts);
  batch.failed = failures.size() + dropped;
  failures.resize(std::min(failures.size(), k_most_failures));
  batch.failures = std::move(failures);
  return batch;
}

}  // namespace klock
