// SPDX-License-Identifier: MIT
// The record of a job: which runs it has had, and how often it should succeed. All functions are pure.
//
// A record is text with one line (job_line.hpp) for each start and end of a run. A store only appends lines,
// so runs that overlap need not agree on anything. Now and then it lets tidy_jobs() shorten the records. The
// order of the lines is the order of the results, whatever their times say.
#pragma once

#include "jobs/job_line.hpp"

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace klock {

inline constexpr std::size_t k_most_jobs = 1000;
inline constexpr std::size_t k_runs_of_job = 10;
inline constexpr Milliseconds k_job_life = std::chrono::days(400);
// A record of more bytes is due for tidy_jobs(). The Redis scripts repeat this number and k_job_life.
inline constexpr std::size_t k_long_record = 4096;

struct StoredJobs {
  std::int64_t now_ms = 0;                          // by the store's clock
  std::map<std::string, std::string> records = {};  // by the job's name
};

// Chooses jobs by their stored names.
using JobFilter = std::function<bool(const std::string& name)>;

struct JobRun {
  std::string id;
  std::string hold;  // the id of its hold, which differs from `id` for a joined run
  std::string key;   // of its lock
  std::string user;
  std::string host;
  std::int64_t start_ms = 0;
  std::optional<Milliseconds> held = {};
  bool succeeded = false;
  std::string result = {};       // such as "exit 1" or "forced"
  std::string output = {};       // only of the newest failure
  std::string output_file = {};  // likewise: the path on `host` of an output that is not stored; never opened
  std::size_t place = 0;         // in the record: of the run's end, or else of its start
  bool ends_late = false;        // see JobRef
};

struct JobRecord {
  std::vector<JobRun> ended;  // the runs with a result
  std::vector<JobRun> open;   // the runs without an end; their hosts may have died
  std::optional<Milliseconds> expect;
  std::optional<std::int64_t> last_success_ms;
  std::optional<std::size_t> success_place;    // see JobRun::place
  std::optional<std::size_t> dismissal_place;  // of the last `jobs --forget --failed`
  bool is_batch = false;           // an invocation of `klock each` has run, of a release after 0.6.0
  bool has_only_refusals = false;  // a start was refused, and no other has a result or is under way
  std::optional<std::int64_t> first_start_ms;
  // The end of the last pause, only for tidy_jobs(). nullopt: its line has no length.
  std::optional<std::int64_t> paused_until_ms = 0;
  // These two are from the last line. That of a pause counts only in a record without other lines.
  std::int64_t changed_ms = 0;
  std::string key;               // of the lock; empty for a run with --job
  bool is_damaged = false;       // the last line cannot be read
  std::int64_t last_run_ms = 0;  // like `changed_ms`, but refusals do not count
};

// Never fails: lines that cannot be read are left out.
JobRecord parse_job(std::string_view text);

// One record from the copies of several servers, each of which may have missed lines.
std::string merge_job_copies(const std::vector<std::string>& copies);

// One record from those of several directories, each of which has other runs. Precondition: there is one.
std::string merge_job_parts(const std::vector<std::string>& parts);

// If the record still begins with `before`, `after` replaces that part. An empty record is removed.
struct JobChange {
  std::string name;
  std::string before;
  std::string after;
};

// Shortens the long records, and removes those that are too old or beyond k_most_jobs. Jobs that have run
// once go first, and successes before failures. Jobs with an expectation never go for lack of room, and
// paused jobs never go at all.
std::vector<JobChange> tidy_jobs(const StoredJobs& jobs);
// Returns `jobs` after those changes.
StoredJobs tidied(StoredJobs jobs);

}  // namespace klock
