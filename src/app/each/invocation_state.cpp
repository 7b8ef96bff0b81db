// SPDX-License-Identifier: MIT
#include "app/each/invocation_state.hpp"

#include "jobs/job_line.hpp"
#include "output/escape.hpp"
#include "output/message.hpp"
#include "util/text/unicode.hpp"

#include <algorithm>

namespace klock {
namespace {

// Drops whole lines until the record of the job has room for the rest.
std::string with_last_line(std::string lines, const std::string& message) {
  const std::string line = "klock: " + message;
  lines += (lines.empty() ? "" : "\n") + line;
  while (end_of_output(lines).size() < lines.size() && lines.size() > line.size())
    lines.erase(0, lines.find('\n') + 1);
  return lines;
}

}  // namespace

void InvocationState::update(const Schedule& schedule) {
  const Locked locked(mutex_);
  if (counts_ && counts_->failed != schedule.counts().failed)
    std::erase_if(failures_, [&](const Failure& failure) { return schedule.is_done(failure.item); });
  counts_ = schedule.counts();
  estimate_ = schedule.estimate();
}

void InvocationState::add_failure(const Batch& batch, const Schedule& schedule, const std::string& store,
                                  ItemIndex item, const ItemResult& result) {
  const std::string& cause = result.cause;
  update(schedule);
  const Locked locked(mutex_);
  if (failures_.size() == k_most_failures) failures_.pop_front();
  failures_.push_back(
      {item, BootClock::now(), result.mark_ms, shortened(cause, k_longest_part), result.output});
  const auto part = [](std::string_view text) { return shortened(terminal_safe(text), k_longest_part); };
  const std::string quoted = "'" + part(shown_item(batch.texts[item])) + "'";
  last_failure_ = "the last to fail was " + quoted + ": " + part(cause);
  lines_ =
      with_last_line(lines_, about(batch.request.name, quoted + " has failed: " + part(cause), store, {}));
}

std::optional<BatchReport> InvocationState::complete(BatchReport report, const Batch& batch) {
  const Locked locked(mutex_);
  if (!counts_) return std::nullopt;
  report.key = batch.key;
  report.items = batch.texts.size();
  report.done = counts_->done;
  report.done_here = counts_->done_here;
  report.failed_here = counts_->failed_here;
  report.failed = counts_->failed;
  report.estimate = estimate_;
  for (const Failure& failure : failures_) {
    const std::string_view item = batch.texts[failure.item];
    report.failures.push_back({shown_item(item, k_longest_item),
                               failure.cause,
                               batch.names.lock_of(item).name,
                               batch.key,
                               report.host,
                               boot_ms(failure.time),
                               failure.output,
                               {},
                               failure.mark_ms});
    if (!batch.stored_directory.empty())
      report.failures.back().output_file = batch.stored_directory + '/' + batch.names.output_name_of(item);
  }
  return report;
}

void InvocationState::set_findings(ItemFindings findings) {
  findings_ = std::move(findings);
  drop_result();
}

std::string InvocationState::summary() {
  const Locked locked(mutex_);
  if (!counts_) return {};
  const auto [done, running, failed, left, done_here, failed_here] = *counts_;
  if (done + running + failed + left == 0) return "the list is empty";
  return std::to_string(done_here) + " done now, " + std::to_string(done - done_here) +
         " done before or by others, " + std::to_string(failed) + " failed, " + std::to_string(left) +
         " left";
}

std::string InvocationState::stored_text(const std::string& name) {
  return last_failure_.empty() ? lines_ : with_last_line(lines_, about(name, summary(), {}, last_failure_));
}

}  // namespace klock
