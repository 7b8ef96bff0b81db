// SPDX-License-Identifier: MIT
#include "jobs/job_record.hpp"

#include <algorithm>
#include <set>
#include <tuple>

namespace klock {
namespace {

constexpr std::size_t k_most_open_runs = 64;

// The positions of the two lines that count of a run. They differ if a later line has corrected the result.
struct RunLines {
  std::size_t place;
  std::size_t result;
};

// The lines that say something, by their positions.
struct JobSummary {
  std::map<std::string_view, RunLines> runs;  // by id
  std::map<std::string_view, std::size_t> outputs;
  std::vector<RunLines> ended, open;  // the newest first
  std::optional<RunLines> success, failure;
  std::optional<std::size_t> first, last, expect, pause, dismissal, invocation;
};

void add_to_run(JobSummary& summary, const std::vector<JobLine>& lines, std::size_t i) {
  RunLines& run = summary.runs.try_emplace(lines[i].id, RunLines{i, i}).first->second;
  // A run starts anew if it has had to give its lock back. A repeated start changes nothing.
  if (lines[i].is_start() != lines[run.place].is_start()) run = {i, i};
  if (lines[i].has_result()) run.result = i;
}

JobSummary summarize_job(const std::vector<JobLine>& lines, bool with_readers) {
  JobSummary summary;
  for (std::size_t i = 0; i < lines.size(); ++i) {
    const JobLine& line = lines[i];
    if (line.kind == JobLine::Kind::dismissal) {
      summary.dismissal = i;
      continue;
    }
    if (line.is_invocation) summary.invocation = i;
    (line.kind == JobLine::Kind::pause ? summary.pause : summary.last) = i;
    if (line.expect) summary.expect = i;
    if (line.kind == JobLine::Kind::pause || (line.is_reader && !with_readers)) continue;
    if (line.kind == JobLine::Kind::output) {
      summary.outputs[line.output_of] = i;
    } else {
      summary.first = summary.first.value_or(i);
      add_to_run(summary, lines, i);
    }
  }
  std::vector<RunLines> runs;
  for (const auto& [id, run] : summary.runs) runs.push_back(run);
  std::ranges::sort(runs, std::ranges::greater(), &RunLines::place);
  for (const RunLines& run : runs) {
    const JobLine& line = lines[run.result];
    if (line.is_start() && summary.open.size() < k_most_open_runs) summary.open.push_back(run);
    if (line.is_success() && !summary.success) summary.success = run;
    if (!line.has_result() || summary.ended.size() == k_runs_of_job) continue;
    summary.ended.push_back(run);
    if (!line.is_success() && !summary.failure) summary.failure = run;
  }
  return summary;
}

// The line with the output of `run`, if the record is to keep that. The output comes before the end if a
// keeper has taken over the hold.
std::optional<std::size_t> output_of_run(const JobSummary& summary, const std::vector<JobLine>& lines,
                                         RunLines run) {
  const auto output = summary.outputs.find(lines[run.place].id);
  const bool counts = lines[run.place].is_start() || (summary.failure && summary.failure->place == run.place);
  return counts && output != summary.outputs.end() ? std::optional(output->second) : std::nullopt;
}

std::int64_t start_in_line(const JobLine& line) {
  return line.at_ms - line.held.value_or(Milliseconds()).count();
}

JobRun run_of_lines(const JobSummary& summary, const std::vector<JobLine>& lines, RunLines run) {
  const JobLine& line = lines[run.result];
  const auto output = output_of_run(summary, lines, run);
  return {.id = job_text(line.id),
          .hold = job_text(line.hold),
          .key = job_text(line.key),
          .user = job_text(line.user),
          .host = job_text(line.host),
          .start_ms = start_in_line(line),
          .held = line.held,
          .succeeded = line.is_success(),
          .result = line.result_in_words(),
          .output = output ? std::string(end_of_output(job_text(lines[*output].reason))) : "",
          .output_file = output ? job_text(lines[*output].file) : "",
          .place = run.place,
          .ends_late = line.ends_late};
}

std::string shortened_job(std::string_view text) {
  const std::vector<JobLine> lines = parse_job_lines(text);
  std::set<std::size_t> kept;
  // The job may get or lose its expectation later.
  for (const bool with_readers : {false, true}) {
    const JobSummary summary = summarize_job(lines, with_readers);
    const auto keep = [&](RunLines run) {
      kept.insert({run.place, run.result, output_of_run(summary, lines, run).value_or(run.place)});
    };
    std::ranges::for_each(summary.ended, keep);
    std::ranges::for_each(summary.open, keep);
    if (summary.success) keep(*summary.success);
    for (const auto& line : {summary.first, summary.last, summary.expect, summary.pause, summary.dismissal,
                             summary.invocation}) {
      if (!line) continue;
      kept.insert(*line);
      // A start must keep its end, or the run would look open.
      if (const auto run = summary.runs.find(lines[*line].id); run != summary.runs.end()) keep(run->second);
    }
  }
  std::string shorter;
  for (const std::size_t i : kept) shorter.append("\n").append(lines[i].text);
  return shorter;
}

// Servers may disagree on the end of a run. A server that has missed the stop request records a plain
// release, and a server without the hold records a loss. The holder's correction may reach only a majority.
// A server that gets the hold only with a renewal records a later start.
auto precedence_of_line(const JobLine& line) {
  return std::tuple(line.is_success(), line.event == EventKind::forced, line.event == EventKind::released,
                    line.has_result(), line.is_start() ? -line.at_ms : line.at_ms);
}

// Of two records, that with the smaller value goes first.
auto worth_of_record(const JobRecord& record) {
  const bool has_succeeded = record.open.empty() && (record.ended.empty() || record.ended.front().succeeded);
  return std::tuple(!record.paused_until_ms, record.ended.size() + record.open.size() > 1, !has_succeeded,
                    record.changed_ms);
}

}  // namespace

JobRecord parse_job(std::string_view text) {
  const std::vector<JobLine> lines = parse_job_lines(text);
  JobRecord record;
  record.is_damaged = !parse_job_line(text.substr(text.rfind('\n') + 1));
  if (lines.empty()) return record;
  for (const JobLine& line : lines)
    if (line.expect) record.expect = line.expect == Milliseconds() ? std::nullopt : line.expect;
  const JobSummary summary = summarize_job(lines, !record.expect);
  for (const RunLines run : summary.ended) record.ended.push_back(run_of_lines(summary, lines, run));
  for (const RunLines run : summary.open) record.open.push_back(run_of_lines(summary, lines, run));
  if (summary.success) {
    record.last_success_ms = lines[summary.success->result].at_ms;
    record.success_place = summary.success->place;
  }
  record.dismissal_place = summary.dismissal;
  const auto is_of_work = [](const JobLine& line) {
    return !line.is_refusal && (line.has_result() || line.is_success());
  };
  record.has_only_refusals = std::ranges::any_of(lines, &JobLine::is_refusal) &&
                             std::ranges::none_of(lines, is_of_work) && record.open.empty();
  for (const JobLine& line : lines)
    if (!line.is_refusal && line.kind != JobLine::Kind::pause && line.kind != JobLine::Kind::dismissal)
      record.last_run_ms = line.at_ms;
  record.is_batch = summary.invocation.has_value();
  if (summary.first) record.first_start_ms = start_in_line(lines[*summary.first]);
  if (summary.pause) {
    const JobLine& pause = lines[*summary.pause];
    record.paused_until_ms = pause.held ? std::optional(pause.at_ms + pause.held->count()) : std::nullopt;
  }
  const JobLine& last = lines[summary.last.value_or(lines.size() - 1)];
  record.changed_ms = last.at_ms;
  if (!last.is_named) record.key = job_text(last.key);
  return record;
}

// A server that has missed an end keeps the start for long after the others have dropped that run. So the
// starts of open runs come only from a majority of the copies.
std::string merge_job_copies(const std::vector<std::string>& copies) {
  std::map<std::pair<std::string_view, bool>, std::vector<JobLine>> alike;
  for (const std::string& copy : copies)
    for (const JobLine& line : parse_job_lines(copy)) alike[{line.id, line.is_start()}].push_back(line);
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

// The lines of one part keep their order, whatever their times say.
std::string merge_job_parts(const std::vector<std::string>& parts) {
  if (parts.size() == 1) return parts.front();
  std::vector<JobLine> lines;
  for (const std::string& part : parts) {
    std::int64_t latest_ms = 0;
    for (JobLine& line : parse_job_lines(part)) {
      line.at_ms = latest_ms = std::max(latest_ms, line.at_ms);
      lines.push_back(line);
    }
  }
  std::ranges::stable_sort(lines, {}, &JobLine::at_ms);
  std::string merged = lines.empty() ? parts.front() : "";
  for (const JobLine& line : lines) merged.append("\n").append(line.text);
  return merged;
}

std::vector<JobChange> tidy_jobs(const StoredJobs& jobs) {
  std::set<std::string_view> removed;
  std::set<std::pair<decltype(worth_of_record({})), std::string_view>> removable;
  for (const auto& [name, text] : jobs.records) {
    const JobRecord record = parse_job(text);
    if (record.paused_until_ms > jobs.now_ms) continue;
    if (!record.is_damaged && record.changed_ms + k_job_life.count() < jobs.now_ms)
      removed.insert(name);
    else if (!record.expect)
      removable.emplace(worth_of_record(record), name);
  }
  for (const auto& job : removable)
    if (jobs.records.size() - removed.size() > k_most_jobs) removed.insert(job.second);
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
