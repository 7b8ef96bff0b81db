// SPDX-License-Identifier: MIT
#include "lease/jobs/job_record.hpp"

#include "util/text/number.hpp"
#include "util/text/percent.hpp"

#include <algorithm>
#include <array>
#include <set>
#include <tuple>

namespace klock {
namespace {

constexpr std::size_t k_most_open_runs = 64;
constexpr std::size_t k_longest_job_reason = 40;
constexpr std::int64_t k_latest_job_time = std::int64_t{1} << 47;  // keeps sums of untrusted times in range

struct JobLine {
  std::string_view text;
  std::int64_t at_ms = 0;
  EventKind kind = EventKind::acquired;
  std::optional<Milliseconds> held;
  std::string_view result, id, reason;
  std::optional<Milliseconds> expect;
  std::string_view user, host, key;

  bool is_start() const { return kind == EventKind::acquired; }
  bool has_result() const { return ends_hold(kind) && !result.empty(); }
  bool is_success() const {
    return kind == EventKind::released && result == result_name(RunResult::succeeded);
  }
};

std::optional<Milliseconds> time_in_field(std::string_view field) {
  const auto ms = to_number<std::int64_t>(field);
  return ms && *ms >= 0 && *ms < k_latest_job_time ? std::optional(Milliseconds(*ms)) : std::nullopt;
}

std::string field_of_time(std::optional<Milliseconds> time) {
  return time ? std::to_string(time->count()) : "";
}

// A later version may add fields.
std::optional<JobLine> parse_job_line(std::string_view text) {
  std::array<std::string_view, 10> fields;
  std::size_t at = 0;
  for (std::string_view& field : fields) {
    if (at > text.size()) return std::nullopt;
    field = text.substr(at, text.find('\t', at) - at);
    at += field.size() + 1;
  }
  const auto& [time, event, held, result, id, reason, expect, user, host, key] = fields;
  const auto when = time_in_field(time);
  const auto kind = parse_event_name(event);
  if (!when || !kind || key.empty()) return std::nullopt;
  return JobLine{text, when->count(), *kind, time_in_field(held), result, id, reason, time_in_field(expect),
                 user, host,          key};
}

std::vector<JobLine> lines_of_job(std::string_view text) {
  std::vector<JobLine> lines;
  for (std::size_t at = 0; at < text.size();) {
    const std::string_view one = text.substr(at, text.find('\n', at) - at);
    if (const auto line = parse_job_line(one)) lines.push_back(*line);
    at += one.size() + 1;
  }
  return lines;
}

// The lines that say something, by their positions. Only the last line of a run counts.
struct JobSummary {
  std::vector<std::size_t> ended;
  std::vector<std::size_t> open;
  std::optional<std::size_t> first, success, expect;
  std::map<std::string_view, std::size_t> last_of_run;
};

JobSummary summarize_job(const std::vector<JobLine>& lines) {
  JobSummary summary;
  for (std::size_t i = lines.size(); i-- > 0;) {
    const JobLine& line = lines[i];
    if (line.expect && !summary.expect) summary.expect = i;
    if (line.kind == EventKind::paused) continue;
    summary.first = i;
    if (!summary.last_of_run.emplace(line.id, i).second) continue;
    if (line.is_start() && summary.open.size() < k_most_open_runs) summary.open.push_back(i);
    if (line.has_result() && summary.ended.size() < k_runs_of_job) summary.ended.push_back(i);
    if (line.is_success() && !summary.success) summary.success = i;
  }
  return summary;
}

std::string result_in_words(const JobLine& line) {
  if (line.is_start()) return {};
  if (line.kind != EventKind::released) return std::string(event_name(line.kind));
  if (line.is_success()) return "exit 0";
  // The reason is that of the log, which may have a remark after a semicolon.
  const std::string reason = job_text(line.reason.substr(0, line.reason.find(';')));
  const bool is_status = reason.starts_with("exit ") || reason.starts_with("signal ") || reason == "max-hold";
  return is_status && reason != "exit 0" ? reason : "failed";
}

JobRun run_of_line(const JobLine& line) {
  return {job_text(line.id),
          job_text(line.key),
          job_text(line.user),
          job_text(line.host),
          line.at_ms - line.held.value_or(Milliseconds()).count(),
          line.held,
          line.is_success(),
          result_in_words(line)};
}

std::string shortened_job(std::string_view text) {
  const std::vector<JobLine> lines = lines_of_job(text);
  if (lines.empty()) return {};
  const JobSummary summary = summarize_job(lines);
  std::set<std::size_t> kept(summary.ended.begin(), summary.ended.end());
  kept.insert(summary.open.begin(), summary.open.end());
  kept.insert(lines.size() - 1);
  // A start must keep its end, or the run would look open.
  for (const auto& line : {summary.first, summary.success, summary.expect})
    if (const auto last = line ? summary.last_of_run.find(lines[*line].id) : summary.last_of_run.end();
        last != summary.last_of_run.end())
      kept.insert({*line, last->second});
  std::string shorter;
  for (const std::size_t i : kept) shorter.append("\n").append(lines[i].text);
  return shorter;
}

// Servers may disagree on the end of a run. A server that has missed the stop request records a plain
// release, and a server without the hold records a loss. The holder's correction may reach only a majority.
auto precedence_of_line(const JobLine& line) {
  return std::tuple(line.is_success(), line.kind == EventKind::forced, line.kind == EventKind::released,
                    line.has_result(), line.at_ms);
}

}  // namespace

std::string job_field(std::string_view text) {
  std::string field;
  for (const char c : text)
    if (c >= ' ' && c <= '~' && c != '%')
      field += c;
    else
      field += percent_escape(c);
  return field;
}

std::string job_text(std::string_view field) {
  return percent_decode(field).value_or(std::string(field));
}

std::string job_line_tail(const Event& event) {
  const bool is_start = event.kind == EventKind::acquired && !event.result_only;
  return event.id + '\t' + job_field(event.reason.substr(0, k_longest_job_reason)) + '\t' +
         field_of_time(is_start ? event.job->expect : std::nullopt) + '\t' + job_field(event.who.user) +
         '\t' + job_field(event.who.host) + '\t' + job_field(event.lock.key);
}

std::string job_line(const Event& event) {
  const EventKind kind = event.result_only && !ends_hold(event.kind) ? EventKind::released : event.kind;
  if (!event.job || (kind != EventKind::acquired && kind != EventKind::paused && !ends_hold(kind))) return {};
  return '\n' + std::to_string(event.wall_ms()) + '\t' + std::string(event_name(kind)) + '\t' +
         field_of_time(event.held) + '\t' + std::string(result_name(event.result)) + '\t' +
         job_line_tail(event);
}

JobRecord parse_job(std::string_view text) {
  const std::vector<JobLine> lines = lines_of_job(text);
  const JobSummary summary = summarize_job(lines);
  JobRecord record;
  record.is_damaged = !parse_job_line(text.substr(text.rfind('\n') + 1));
  if (lines.empty()) return record;
  for (const std::size_t i : summary.ended) record.ended.push_back(run_of_line(lines[i]));
  for (const std::size_t i : summary.open) record.open.push_back(run_of_line(lines[i]));
  if (summary.expect && lines[*summary.expect].expect != Milliseconds())
    record.expect = lines[*summary.expect].expect;
  if (summary.success) record.last_success_ms = lines[*summary.success].at_ms;
  if (summary.first) record.first_start_ms = run_of_line(lines[*summary.first]).start_ms;
  record.changed_ms = lines.back().at_ms;
  record.key = job_text(lines.back().key);
  return record;
}

// A server that has missed an end keeps the start for long after the others have dropped that run. So the
// starts of open runs come only from a majority of the copies.
std::string merge_job_copies(const std::vector<std::string>& copies) {
  std::map<std::pair<std::string_view, bool>, std::vector<JobLine>> alike;
  for (const std::string& copy : copies)
    for (const JobLine& line : lines_of_job(copy)) alike[{line.id, line.is_start()}].push_back(line);
  std::vector<JobLine> lines;
  for (const auto& [run, same] : alike) {
    JobLine line = std::ranges::max(same, {}, precedence_of_line);
    const auto end = alike.find({line.id, false});
    if (end == alike.end() && 2 * same.size() < copies.size()) continue;
    // The servers' clocks differ, and a start must stay before its end.
    if (line.is_start() && end != alike.end())
      line.at_ms = std::min(line.at_ms, std::ranges::min(end->second, {}, &JobLine::at_ms).at_ms);
    lines.push_back(line);
  }
  std::ranges::sort(lines, {}, [](const JobLine& line) { return std::pair(line.at_ms, !line.is_start()); });
  std::string merged = lines.empty() ? copies.front() : "";
  for (const JobLine& line : lines) merged.append("\n").append(line.text);
  return merged;
}

std::vector<JobChange> tidy_jobs(const StoredJobs& jobs) {
  std::set<std::string_view> removed;
  std::set<std::tuple<bool, std::int64_t, std::string_view>> removable;  // the first goes first
  for (const auto& [name, text] : jobs.records) {
    const JobRecord record = parse_job(text);
    if (!record.is_damaged && record.changed_ms + k_job_life.count() < jobs.now_ms)
      removed.insert(name);
    else if (!record.expect)
      removable.emplace(record.ended.size() + record.open.size() > 1, record.changed_ms, name);
  }
  for (const auto& job : removable)
    if (jobs.records.size() - removed.size() > k_most_jobs) removed.insert(std::get<std::string_view>(job));
  std::vector<JobChange> changes;
  for (const auto& [name, text] : jobs.records)
    if (removed.contains(name))
      changes.push_back({name, text, {}});
    else if (text.size() > k_long_record && !parse_job(text).is_damaged)
      changes.push_back({name, text, shortened_job(text)});
  return changes;
}

StoredJobs tidied(StoredJobs jobs) {
  for (JobChange& change : tidy_jobs(jobs))
    if (change.after.empty())
      jobs.records.erase(change.name);
    else
      jobs.records[change.name] = std::move(change.after);
  return jobs;
}

}  // namespace klock
