// SPDX-License-Identifier: MIT
// The text output of `klock stats` and `klock stats --expect`. The functions are declared in
// output/statistics/statistics.hpp.
#include "output/escape.hpp"
#include "output/human_time.hpp"
#include "output/statistics/statistics.hpp"
#include "util/text/wall_time.hpp"

#include <algorithm>
#include <array>
#include <cmath>

namespace klock {
namespace {

constexpr std::size_t k_buckets_per_column = 4;  // each column of the chart spans a doubling of the time
constexpr std::string_view k_heights = " .:-=+*#";

std::string counter(std::uint64_t count, const char* what) {
  return count == 0 ? std::string() : ", " + std::to_string(count) + " " + what;
}

std::string percent(std::uint64_t part, std::uint64_t whole) {
  if (part == 0 || whole == 0) return "0%";
  const auto share = static_cast<double>(part) * 100 / static_cast<double>(whole);
  return share < 1 ? "<1%" : std::to_string(std::lround(share)) + "%";
}

// Draws a histogram in one line, from the shortest to the longest time that occurred. Each character covers a
// doubling of the time, and a denser character means a higher count.
std::string chart(const Histogram& times) {
  std::vector<std::uint64_t> columns(Histogram::k_buckets / k_buckets_per_column);
  for (std::size_t i = 0; i < Histogram::k_buckets; ++i)
    columns[i / k_buckets_per_column] += times.counts.at(i);
  const auto used = [](std::uint64_t count) { return count != 0; };
  const auto first = std::find_if(columns.begin(), columns.end(), used);
  const auto last = std::find_if(columns.rbegin(), columns.rend(), used).base();
  const std::uint64_t most = *std::max_element(columns.begin(), columns.end());
  const auto start = static_cast<std::size_t>(first - columns.begin()) * k_buckets_per_column;
  std::string text = (start == 0 ? "0s" : human_duration(Histogram::upper_bound(start - 1))) + " [";
  for (auto column = first; column != last; ++column) {
    const std::uint64_t height = (*column * (k_heights.size() - 1) + most - 1) / most;
    text += k_heights.at(static_cast<std::size_t>(height));
  }
  const auto end = static_cast<std::size_t>(last - columns.begin()) * k_buckets_per_column - 1;
  return text + "] " + human_duration(Histogram::upper_bound(end));
}

std::string times_line(const char* name, const Histogram& times) {
  if (times.total() == 0) return {};
  std::string line = "  " + std::string(name);
  line.resize(14, ' ');
  for (const auto& [label, share] : {std::pair("p50", 0.5), std::pair("p95", 0.95), std::pair("p99", 0.99)})
    line += std::string(label) + " " + human_duration(*times.percentile(share)) + "  ";
  line += "max " + human_duration(Milliseconds(static_cast<std::int64_t>(times.max_ms)));
  line.resize(std::max<std::size_t>(line.size(), 60), ' ');
  return line + "  " + chart(times) + "\n";
}

std::string title_of(const GroupStatistics& group) {
  return group.group.empty() ? "(no name)" : escape_text(group.group);
}

std::string results_line(const GroupStatistics& group) {
  if (group.succeeded == 0 && group.failed == 0) return {};
  const auto last = [](const char* what, std::int64_t wall_ms) {
    return wall_ms > 0 ? std::string(", last ") + what + " " + local_time(wall_ms) : "";
  };
  return "  " + std::to_string(group.succeeded) + " succeeded, " + std::to_string(group.failed) + " failed" +
         last("success", group.last_success_wall_ms) + last("failure", group.last_failure_wall_ms) + "\n";
}

std::string group_text(const GroupStatistics& group) {
  const auto count = [&](EventKind kind) { return group.count(kind); };
  std::string text = title_of(group) + ": " + std::to_string(count(EventKind::acquired)) + " acquired";
  if (group.since_wall_ms > 0) text += " since " + local_time(group.since_wall_ms);
  text += ", " + percent(group.conflicts(), group.attempts()) + " found it busy\n" + results_line(group);
  std::string ends =
      counter(count(EventKind::timed_out), "timed out") + counter(count(EventKind::gave_up), "gave up") +
      counter(count(EventKind::skipped), "skipped") + counter(count(EventKind::lost), "lost") +
      counter(count(EventKind::expired), "expired") + counter(count(EventKind::forced), "forced") +
      counter(count(EventKind::reclaimed), "taken back") +
      counter(count(EventKind::renewed_late), "renewed late") +
      counter(count(EventKind::degraded), "degraded");
  if (!ends.empty()) text += "  " + ends.substr(2) + "\n";
  text += times_line("waited", group.waited) + times_line("held", group.held) +
          times_line("not renewed", group.unrenewed) + times_line("late", group.late);
  for (const std::string& advice : advice_for(group)) text += "  -> " + advice + "\n";
  return text;
}

}  // namespace

std::string missed_successes(const std::vector<GroupStatistics>& groups, Milliseconds period,
                             const std::string& store) {
  std::string text;
  for (const GroupStatistics& group : groups) {
    const std::int64_t last = group.last_success_wall_ms;
    const Milliseconds age(group.read_wall_ms - last);
    if (last > 0 && age <= period) continue;
    text +=
        title_of(group) + ": no success within " + human_duration(period) + " (" + escape_text(store) + "); ";
    text += last > 0 ? "last success " + local_time(last) + " (" + human_duration(age) + " ago)"
                     : "none is on record";
    if (group.last_failure_wall_ms > last) text += ", last failure " + local_time(group.last_failure_wall_ms);
    if (last == 0 && group.failed == 0 && group.count(EventKind::released) > 0)
      text += "; only a command that klock runs has a result, and a hold of acquire has none";
    text += "\n";
  }
  return text;
}

std::string statistics_text(const std::vector<GroupStatistics>& groups) {
  std::string text;
  for (const GroupStatistics& group : groups) text += group_text(group);
  return text;
}

}  // namespace klock
