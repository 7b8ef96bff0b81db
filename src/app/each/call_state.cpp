// SPDX-License-Identifier: MIT
#include "app/each/call_state.hpp"

#include "jobs/job_line.hpp"
#include "output/escape.hpp"
#include "output/message.hpp"
#include "util/text/text_field.hpp"
#include "util/text/unicode.hpp"
#include "util/text/url_secrets.hpp"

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

void CallState::update(const Batch& batch, const Schedule& schedule) {
  if (progress_.counts == schedule.counts() && progress_.estimate == schedule.estimate()) return;
  ++version_;
  take_counts(batch, schedule);
  ++version_;
}

void CallState::take_counts(const Batch& batch, const Schedule& schedule) {
  const auto is_done = [&](const Failure& failure) {
    return schedule.is_done(batch.items[failure.position]);
  };
  Failure* const first = progress_.failures.data();
  progress_.listed =
      static_cast<std::size_t>(std::remove_if(first, first + progress_.listed, is_done) - first);
  progress_.counts = schedule.counts();
  progress_.estimate = schedule.estimate();
}

void CallState::add_failure(const Batch& batch, const Schedule& schedule, const std::string& store,
                            std::string_view item, const ItemResult& result, std::int64_t mark_ms) {
  const std::string& cause = result.cause;
  ++version_;
  take_counts(batch, schedule);
  auto& [counts, estimate, failures, listed] = progress_;
  if (listed == failures.size())
    std::shift_left(failures.begin(), failures.end(), 1);
  else
    ++listed;
  Failure& failure = failures.at(listed - 1) = {batch.position_of(item), BootClock::now(), mark_ms};
  put_text(failure.cause, shortened(cause, k_longest_part));
  put_text(failure.output, result.output);
  ++version_;

  const auto part = [](std::string_view text) { return shortened(terminal_safe(text), k_longest_part); };
  const std::string quoted = "'" + part(masked_urls(item)) + "'";
  put_text(last_failure_, "the last to fail was " + quoted + ": " + part(cause));
  put_text(lines_, with_last_line(lines_.data(), about(batch.request.name,
                                                       quoted + " has failed: " + part(cause), store, {})));
}

std::optional<BatchReport> CallState::complete(BatchReport report, const Batch& batch) {
  const std::uint64_t version = version_;
  const Progress progress = progress_;
  // Unlike a plain load, this step cannot come before the end of the copying.
  if (version % 2 != 0 || version_.fetch_add(0) != version || !progress.counts) return std::nullopt;
  report.round = batch.round;
  report.items = batch.items.size();
  report.done = progress.counts->done;
  report.done_here = progress.counts->done_here;
  report.failed_here = progress.counts->failed_here;
  report.failed = progress.counts->failed;
  report.estimate = progress.estimate;
  for (const Failure& failure : std::span(progress.failures).first(progress.listed)) {
    const std::string_view item = batch.items.at(failure.position);
    report.failures.push_back({masked_urls(item),
                               failure.cause.data(),
                               batch.names.lock_of(item).name,
                               batch.round,
                               report.host,
                               boot_ms(failure.time),
                               failure.output.data(),
                               {},
                               failure.mark_ms});
    if (!batch.stored_directory.empty())
      report.failures.back().output_file = batch.stored_directory + '/' + batch.names.output_name_of(item);
  }
  return report;
}

void CallState::set_refusal(const std::string& message) {
  put_text(lines_, "klock: " + message);
}

std::string CallState::summary() const {
  if (!progress_.counts) return {};
  const auto [done, running, failed, left, done_here, failed_here] = *progress_.counts;
  if (done + running + failed + left == 0) return "the list is empty";
  // Items are still running only if the dispatcher was killed, and they get no mark.
  return std::to_string(done_here) + " done now, " + std::to_string(done - done_here) +
         " done before or by others, " + std::to_string(failed) + " failed, " +
         std::to_string(left + running) + " left";
}

std::string CallState::stored_text(const std::string& name) const {
  if (last_failure_.front() == '\0') return lines_.data();
  return with_last_line(lines_.data(), about(name, summary(), {}, last_failure_.data()));
}

}  // namespace klock
