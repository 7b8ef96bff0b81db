// SPDX-License-Identifier: MIT
#include "jobs/batch_report.hpp"

#include "jobs/job_record.hpp"
#include "lease/stored_json.hpp"
#include "util/text/split.hpp"
#include "util/text/unicode.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr std::int64_t k_report_format = 1;
constexpr Milliseconds k_running_report_life = std::chrono::hours(1);
// With its escapes, such a text still fits into what StoredJson reads.
constexpr std::size_t k_longest_failure_text = 1360;
constexpr std::size_t k_longest_report_name = 255;

std::string report_head(const BatchReport& report, std::int64_t offset_ms) {
  JsonWriter json;
  json.add("report", k_report_format);
  json.add("id", report.id);
  json.add("user", report.user, k_longest_report_name);
  json.add("host", report.host, k_longest_report_name);
  json.add("round", report.key);
  json.add("start_ms", report.start_ms + offset_ms);
  json.add("time_ms", report.time_ms + offset_ms);
  json.add_unsigned("items", report.items);
  json.add_unsigned("done", report.done);
  json.add_unsigned("done_here", report.done_here);
  json.add_unsigned("failed_here", report.failed_here);
  json.add_unsigned("failed", report.failed);
  json.add_unsigned("listed", report.failures.size());
  json.add_flag("only_left", report.only_left);
  if (report.is_kept) {
    json.add_flag("kept", true);
    json.add_unsigned("unlisted", report.unlisted);
    json.add_unsigned("most_failed", report.most_failed);
  }
  if (report.estimate) {
    json.add("end_ms", report.estimate->end_ms + offset_ms);
    json.add("until_ms", report.estimate->until_ms + offset_ms);
  }
  return json.ascii_text() + '\n';
}

std::int64_t report_time(const StoredJson& json, const char* member) {
  return std::min(json.number(member), k_latest_job_time);
}

}  // namespace

std::vector<MarkName> as_marks(const std::vector<ReportName>& names) {
  std::vector<MarkName> marks;
  for (const ReportName& name : names) marks.push_back(name.as_mark());
  return marks;
}

std::optional<Milliseconds> report_life(std::string_view place) {
  if (place == k_report_with_failures || place == k_report_without_failures) return k_job_life;
  const bool is_id =
      place.size() == Token::k_id_size && place.find_first_not_of("0123456789abcdef") == place.npos;
  return is_id ? std::optional(k_running_report_life) : std::nullopt;
}

std::optional<Milliseconds> Estimate::remaining_at(std::int64_t now_ms) const {
  if (now_ms >= until_ms) return std::nullopt;
  return std::max<Milliseconds>(Milliseconds(end_ms - now_ms), std::chrono::seconds(1));
}

// A lock has at most 200 bytes of ASCII, so short enough texts fit, unless a kept report has many long keys.
std::string report_text(const BatchReport& report, const LockName& batch, std::int64_t offset_ms) {
  for (std::size_t longest = k_longest_failure_text; longest >= 10; longest /= 2) {
    std::string text = report_head(report, offset_ms);
    for (const ItemFailure& failure : report.failures) {
      JsonWriter json;
      json.add("item", job_field(shortened(failure.item, longest)));
      json.add("cause", job_field(shortened(failure.cause, longest)));
      json.add("lock", failure.lock.substr(batch.name.size() + 1));
      if (failure.key != report.key) json.add("key", failure.key);
      if (failure.host != report.host) json.add("host", failure.host, k_longest_report_name);
      json.add("time_ms", failure.time_ms + offset_ms);
      if (failure.mark_ms != 0) json.add("mark_ms", failure.mark_ms);
      if (!failure.output.empty()) json.add("output", job_field(shortened(failure.output, longest)));
      if (!failure.output_file.empty()) json.add("file", job_field(shortened(failure.output_file, longest)));
      text += json.ascii_text() + '\n';
    }
    if (text.size() <= k_largest_report) return text;
  }
  BatchReport shorter = report;
  const std::size_t dropped = (report.failures.size() + 1) / 2;
  shorter.failures.erase(shorter.failures.begin(),
                         shorter.failures.begin() + static_cast<std::ptrdiff_t>(dropped));
  shorter.unlisted += dropped;
  return report_text(shorter, batch, offset_ms);
}

std::optional<BatchReport> parse_report(std::string_view text, const LockName& batch) {
  if (!text.ends_with('\n') || text.size() > k_largest_report) return std::nullopt;
  const std::vector<std::string> lines = split_at(text, '\n');
  if (lines.empty() || lines.size() > 1 + k_most_failures) return std::nullopt;
  const StoredJson head(lines.front());
  const auto count = [&](const char* member) { return static_cast<std::size_t>(head.number(member)); };
  BatchReport report{.id = head.text("id"),
                     .user = head.text("user"),
                     .host = head.text("host"),
                     .key = head.text("round"),
                     .start_ms = report_time(head, "start_ms"),
                     .time_ms = report_time(head, "time_ms"),
                     .items = count("items"),
                     .done = count("done"),
                     .done_here = count("done_here"),
                     .failed_here = count("failed_here"),
                     .failed = count("failed"),
                     .only_left = head.flag("only_left"),
                     .is_kept = head.flag("kept"),
                     .unlisted = count("unlisted"),
                     .most_failed = count("most_failed")};
  if (head.has("end_ms")) report.estimate = {report_time(head, "end_ms"), report_time(head, "until_ms")};
  for (std::size_t i = 1; i < lines.size(); ++i) {
    const StoredJson line(lines[i]);
    const std::string lock = line.text("lock");
    if (lock.empty()) return std::nullopt;
    report.failures.push_back(
        {job_text(line.text("item")), job_text(line.text("cause")), batch.name + ':' + lock,
         line.has("key") ? line.text("key") : report.key + line.text("version"),
         line.has("host") ? line.text("host") : report.host, report_time(line, "time_ms"),
         shortened(job_text(line.text("output")), k_longest_output), job_text(line.text("file")),
         line.number("mark_ms")});
  }
  const bool is_whole = head.number("report") == k_report_format && head.has("items") && head.has("done") &&
                        !report.key.empty() && count("listed") == report.failures.size();
  const bool adds_up = report.done + report.failed <= report.items && report.done_here <= report.done &&
                       (report.is_kept || report.failures.size() <= report.failed);
  return is_whole && adds_up ? std::optional(std::move(report)) : std::nullopt;
}

}  // namespace klock
