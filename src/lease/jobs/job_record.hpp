// SPDX-License-Identifier: MIT
// The record of a job: which runs it has had, and how often it should succeed. All functions are pure.
//
// A record is ASCII text with one line for each start and end of a run. A store only appends lines, so runs
// that overlap need not agree on anything. Now and then it lets tidy_jobs() shorten the records. Each line
// begins with a newline, which ends a damaged line before it, and has these fields, separated by tabs:
//
//   time (ms)  event  held (ms)  result  id  reason  expect (ms)  user  host  key
#pragma once

#include "lease/event.hpp"

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace klock {

inline constexpr std::size_t k_most_jobs = 1000;
inline constexpr std::size_t k_runs_of_job = 10;
inline constexpr Milliseconds k_job_life = std::chrono::days(400);
// A record of more bytes is due for tidy_jobs(). scripts/base.lua repeats this number and k_job_life.
inline constexpr std::size_t k_long_record = 4096;

// Percent-encodes all but printable ASCII, for a field or a stored name. job_text() is the inverse.
std::string job_field(std::string_view text);
std::string job_text(std::string_view field);

// The line for the event, or "" if the event is of no job, or is neither a start, an end nor a pause.
std::string job_line(const Event& event);
// The fields from the id on, for a server that adds the others itself. Precondition: Event::job is set.
std::string job_line_tail(const Event& event);

struct StoredJobs {
  std::int64_t now_ms = 0;                          // by the store's clock
  std::map<std::string, std::string> records = {};  // by the job's name
};

struct JobRun {
  std::string id;
  std::string key;  // of its lock
  std::string user;
  std::string host;
  std::int64_t start_ms = 0;
  std::optional<Milliseconds> held = {};
  bool succeeded = false;
  std::string result = {};  // such as "exit 1" or "forced"
};

struct JobRecord {
  std::vector<JobRun> ended;  // the runs with a result
  std::vector<JobRun> open;   // the runs without an end; their hosts may have died
  std::optional<Milliseconds> expect;
  std::optional<std::int64_t> last_success_ms;
  std::optional<std::int64_t> first_start_ms;
  std::int64_t changed_ms = 0;
  std::string key;          // of the lock in the last line
  bool is_damaged = false;  // the last line cannot be read
};

// Never fails: lines that cannot be read are left out.
JobRecord parse_job(std::string_view text);

// One record from the copies of several servers, each of which may have missed lines.
std::string merge_job_copies(const std::vector<std::string>& copies);

// If the record still begins with `before`, `after` replaces that part. An empty record is removed.
struct JobChange {
  std::string name;
  std::string before;
  std::string after;
};

// Shortens the long records, and removes those that are too old or beyond k_most_jobs. Jobs that have run
// once go first, and jobs with an expectation never go for lack of room.
std::vector<JobChange> tidy_jobs(const StoredJobs& jobs);
// Returns `jobs` after those changes.
StoredJobs tidied(StoredJobs jobs);

}  // namespace klock
