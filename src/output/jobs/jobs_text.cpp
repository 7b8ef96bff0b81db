// SPDX-License-Identifier: MIT
// The output of `klock jobs` for people; see output/jobs/jobs.hpp.
#include "output/escape.hpp"
#include "output/human_time.hpp"
#include "output/jobs/batch_text.hpp"
#include "output/jobs/jobs.hpp"
#include "output/message.hpp"
#include "output/table.hpp"
#include "util/text/split.hpp"
#include "util/text/wall_time.hpp"

#include <algorithm>

namespace klock {
namespace {

constexpr std::size_t k_usual_columns = 80;
constexpr std::size_t k_host_column = 3;
constexpr std::size_t k_took_column = 4;
constexpr std::size_t k_result_column = 5;

std::string last_success_of(const JobStatus& job) {
  if (!job.last_success_ms) return "never";
  const std::int64_t age = std::max<std::int64_t>(job.now_ms - *job.last_success_ms, 0) / 1000;
  if (age < 60) return std::to_string(age) + "s ago";
  if (age < 3600) return std::to_string(age / 60) + "m ago";
  return age / 3600 < 48 ? std::to_string(age / 3600) + "h ago" : std::to_string(age / 86400) + " days ago";
}

std::string describe_job_start(const JobRun& run) {
  return local_time(run.start_ms) + " by " + escape_text(run.user + "@" + run.host, 300);
}

std::string describe_job_run(const JobRun& run) {
  return describe_job_start(run) + ", " + escape_text(run.result, 100) +
         (run.held ? " after " + human_duration(*run.held) : "");
}

// nullptr if there is none to show.
const JobRun* last_run_of(const JobStatus& job) {
  if (job.batch && job.batch->left_invocation) return &*job.batch->left_invocation;
  return job.runs.empty() ? nullptr : &job.runs.front();
}

TableRow job_row(const JobStatus& job) {
  TableRow row{escape_text(job.name),
               std::string(job_state_name(job.state)),
               "-",
               "-",
               "-",
               "-",
               last_success_of(job),
               ""};
  for (const JobRun& run : job.runs) row.back().insert(0, run.succeeded ? "+" : "x");
  if (job.runs.empty()) row.back() = "-";
  if (const JobRun* const run = job.current ? &*job.current : last_run_of(job)) {
    row[2] = day_and_time(run->start_ms, job.now_ms);
    row[k_host_column] = escape_text(run->host.substr(0, run->host.find('.')), 64);
    if (run->held) row[k_took_column] = human_duration(*run->held);
    row[k_result_column] = escape_text(run->result, 64);
  }
  if (job.batch && job.batch->has_running_report()) row[k_result_column] = done_of_items(*job.batch->counts);
  return row;
}

const char* colour_of(JobState state) {
  if (state == JobState::ok) return "\033[32m";
  if (state == JobState::running || state == JobState::is_new) return "\033[36m";
  return state == JobState::paused ? "\033[33m" : "\033[31m";
}

std::vector<std::string> output_lines(const JobStatus& job) {
  std::vector<std::string> lines = split_at(job.has_failed ? job.runs.front().output : "", '\n');
  for (std::string& line : lines) {
    if (line.ends_with('\r')) line.pop_back();
    std::ranges::replace(line, '\t', ' ');
    line = escape_text(line, SIZE_MAX);
  }
  return lines;
}

// Says where the output of the job's failure is, if the store has only its path; otherwise "".
std::string place_of_output(const JobStatus& job) {
  if (!job.has_failed || job.runs.front().output_file.empty()) return {};
  return describe_output_file(job.runs.front().host, job.runs.front().output_file);
}

std::vector<std::string> lines_below_row(const JobStatus& job) {
  const bool has_failed_items = job.batch && job.batch->failed > 0;
  if (!has_failed_items && job.batch && job.batch->is_mended)
    return {"its failed items have been done since"};
  std::vector<std::string> lines;
  if (!has_failed_items || !(job.batch->has_last_run || job.batch->is_under_way)) lines = output_lines(job);
  if (std::string place = place_of_output(job); !place.empty()) lines.push_back(std::move(place));
  if (has_failed_items)
    std::ranges::move(failure_lines(*job.batch, k_most_failures), std::back_inserter(lines));
  return lines;
}

// The end of the alert for a batch with failed items.
std::string failed_items_of(const BatchStatus& batch) {
  const std::string text =
      std::to_string(batch.failed) + (batch.failed == 1 ? " item has" : " items have") + " failed";
  return batch.failures.empty() ? text : text + ", the last " + failure_line(batch.failures.front());
}

// `added` is the number of columns that have been added to those of job_row(), before the host.
void narrow_to(std::size_t width, std::vector<TableRow>& rows, std::size_t added) {
  const auto excess = [&] { return std::max(table_width(rows, 1), width) - width; };
  for (const std::size_t column : {rows.front().size() - 1, k_took_column + added})
    if (excess() > 0)
      for (TableRow& row : rows) row.erase(row.begin() + static_cast<std::ptrdiff_t>(column));
  const std::size_t host = k_host_column + added;
  const std::size_t longest = column_widths(rows)[host];
  narrow_column(rows, host, longest - std::min(excess(), longest - rows.front()[host].size()));
}

}  // namespace

std::string jobs_table(const std::vector<JobStatus>& jobs, bool has_colour, std::size_t width,
                       bool with_output) {
  if (jobs.empty()) return {};
  std::vector<TableRow> rows{
      {"JOB", "STATE", "LAST RUN", "HOST", "TOOK", "RESULT", "LAST SUCCESS", "RECENT"}};
  for (const JobStatus& job : jobs) rows.push_back(job_row(job));
  // Only root sees the jobs of others. The column follows the state, so that the first two keep their places.
  const bool has_users = std::ranges::any_of(jobs, [](const JobStatus& job) { return !job.user.empty(); });
  for (std::size_t i = 0; has_users && i < rows.size(); ++i)
    rows[i].insert(rows[i].begin() + 2, i == 0                     ? "USER"
                                        : jobs[i - 1].user.empty() ? "root"
                                                                   : escape_text(jobs[i - 1].user, 64));
  if (width != 0) narrow_to(width, rows, has_users ? 1 : 0);
  const std::size_t room = width != 0 ? width : k_usual_columns;
  const bool is_tight = table_width(rows, 2) > room && (width != 0 || table_width(rows, 1) <= room);
  std::vector<std::string> lines = aligned(rows, is_tight ? 1 : 2);
  std::string text = lines.front() + "\n";
  for (std::size_t i = 1; i < lines.size(); ++i) {
    const std::size_t state_at = lines[i].find_first_not_of(' ', rows[i][0].size());
    if (has_colour)
      lines[i].insert(state_at + rows[i][1].size(), "\033[0m").insert(state_at, colour_of(jobs[i - 1].state));
    text += lines[i] + "\n";
    if (with_output)
      for (const std::string& line : lines_below_row(jobs[i - 1])) text += "    " + line + "\n";
  }
  return text;
}

std::string name_with_user(const std::string& name, const std::string& user) {
  return user.empty() ? name : name + " (user " + user + ')';
}

std::string job_alerts(const std::vector<JobStatus>& jobs, bool with_failed, const std::string& store) {
  std::string text;
  for (const JobStatus& job : jobs) {
    if (job.state == JobState::damaged) {
      text += about(name_with_user(job.name, job.user), "its record is damaged", store,
                    "the job's next run fixes it") +
              "\n";
      continue;
    }
    const bool is_late = job.state == JobState::late;
    if (!is_late && !(with_failed && job.has_failure() && !job.pause)) continue;
    const std::string what =
        (is_late ? "late: expected every " + human_duration(job.expect.value_or(Milliseconds())) + ","
                 : "failed:") +
        " last success " + (job.last_success_ms ? local_time(*job.last_success_ms) : "never");
    std::string last = job.runs.empty() ? "" : "last run " + describe_job_run(job.runs.front());
    if (job.current)
      last += (last.empty() ? "started " : "; started again ") + describe_job_run(*job.current);
    if (const auto output = output_lines(job); !output.empty())
      last += (job.current ? "; the failed run wrote: " : ": ") + output.back();
    else if (job.batch && job.batch->failed > 0)
      last += (last.empty() ? "" : "; ") + failed_items_of(*job.batch);
    if (const std::string place = place_of_output(job); !place.empty()) last += "; " + place;
    text += about(name_with_user(job.name, job.user), what, store, last) + "\n";
  }
  return text;
}

std::string last_run_line(const JobStatus& job) {
  const JobRun* const run = last_run_of(job);
  if (run == nullptr) return {};
  const std::string place = place_of_output(job);
  return "  last run " + describe_job_run(*run) + (place.empty() ? "" : "; " + place) + "\n";
}

std::string describe_running(const JobRun& run, const std::string& lock) {
  return "the job is running under the lock " + terminal_safe(lock) + ", started " + describe_job_start(run);
}

}  // namespace klock
