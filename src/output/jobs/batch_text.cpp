// SPDX-License-Identifier: MIT
#include "output/jobs/batch_text.hpp"

#include "output/escape.hpp"
#include "output/human_time.hpp"
#include "util/text/percent.hpp"
#include "util/text/split.hpp"
#include "util/text/wall_time.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr std::size_t k_items_in_status = 5;
constexpr std::size_t k_cells_in_status = 20;
// The store does not hear of a start. But an invocation gives a lock back if its item has not started within
// a second.
constexpr Milliseconds k_surely_started(1500);

std::string counts_line(const BatchStatus& batch, bool has_bar) {
  const BatchCounts& counts = *batch.counts;
  return (has_bar ? progress_bar(counts, k_cells_in_status) + ' ' : "") + std::to_string(counts.done) +
         " of " + std::to_string(counts.items) + " done, " + std::to_string(batch.failed) + " failed" +
         (counts.remaining ? ", about " + time_to_go(counts) + " to go" : "");
}

// The name of a lock has only the beginning of a long item, and then a digest.
std::vector<std::string> running_lines(const std::string& name, const std::vector<LockState>& locks) {
  std::vector<const LockState*> running;
  for (const LockState& state : locks)
    if (state.lock.name.starts_with(name + ':') && state.occupancy == Occupancy::held &&
        state.mode == Mode::exclusive && !state.holders.empty())
      running.push_back(&state);
  std::ranges::stable_sort(running, std::ranges::greater(),
                           [](const LockState* state) { return state->holders.front().held; });
  const std::size_t taken = std::erase_if(running, [](const LockState* state) {
    return state->holders.front().held.value_or(k_surely_started) < k_surely_started;
  });
  std::vector<std::string> lines;
  for (const LockState* state : std::span(running).first(std::min(running.size(), k_items_in_status))) {
    const Holder& holder = state->holders.front();
    const std::string item = state->lock.name.substr(name.size() + 1);
    lines.push_back("running" + (holder.who.host.empty() ? "" : " on " + escape_text(holder.who.host, 255)) +
                    (holder.held ? " for " + human_duration(*holder.held) : "") + ": " +
                    terminal_safe(percent_decode(item).value_or(item)));
  }
  if (running.size() > lines.size())
    lines.push_back("and " + std::to_string(running.size() - lines.size()) + " more running");
  if (taken > 0) lines.push_back(std::to_string(taken) + " taken in the last second or two");
  return lines;
}

}  // namespace

// The bar is full only when all items are done.
std::string progress_bar(const BatchCounts& counts, std::size_t cells) {
  const double part =
      counts.items == 0 ? 1 : static_cast<double>(counts.done) / static_cast<double>(counts.items);
  const auto full = static_cast<std::size_t>(part * static_cast<double>(cells));
  return '[' + std::string(full, '#') + std::string(cells - full, '.') + ']';
}

std::string done_of_items(const BatchCounts& counts) {
  return std::to_string(counts.done) + '/' + std::to_string(counts.items);
}

std::string time_to_go(const BatchCounts& counts) {
  return counts.remaining ? human_duration(std::chrono::ceil<std::chrono::seconds>(*counts.remaining)) : "";
}

std::string describe_output_file(const std::string& host, const std::string& path) {
  return "its output is in " + escape_text(host, 255) + ':' + escape_text(path, 2000);
}

std::string failure_line(const ItemFailure& failure) {
  std::string line = "failed on " + escape_text(failure.host, 255) + " at " + local_time(failure.time_ms) +
                     ": " + terminal_safe(failure.item) + ": " + terminal_safe(failure.cause);
  for (const std::string& written : split_at(failure.output, '\n')) line += ": " + terminal_safe(written);
  if (!failure.output_file.empty()) line += "; " + describe_output_file(failure.host, failure.output_file);
  return line;
}

std::vector<std::string> failure_lines(const BatchStatus& batch, std::size_t most) {
  const std::size_t shown = std::min(batch.failures.size(), most);
  std::vector<std::string> lines;
  for (ItemFailure failure : std::span(batch.failures).first(shown)) {
    const bool has_lines_below = failure.output.find('\n') != std::string::npos;
    const std::string below = has_lines_below ? std::exchange(failure.output, {}) : "";
    lines.push_back(failure_line(failure));
    for (const std::string& written : split_at(below, '\n')) lines.push_back("  " + terminal_safe(written));
  }
  if (const std::string others = std::to_string(batch.failed - shown); batch.failed > shown)
    lines.push_back(shown > 0 ? "and " + others + " more failed"
                              : others + " failed, but the report had no space for their names");
  if (!batch.dismissal.empty())
    lines.push_back(
        terminal_safe("a failure stays until its item is done; to dismiss them: " + batch.dismissal));
  return lines;
}

std::vector<std::string> batch_lines(const std::string& name, const BatchStatus& batch,
                                     const std::vector<LockState>& locks, bool has_bar) {
  std::vector<std::string> lines = running_lines(name, locks);
  if (batch.counts) lines.insert(lines.begin(), counts_line(batch, has_bar));
  for (std::string& line : failure_lines(batch, k_items_in_status)) lines.push_back(std::move(line));
  return lines;
}

}  // namespace klock
