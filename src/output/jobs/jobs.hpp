// SPDX-License-Identifier: MIT
// The output of `klock jobs`. Each text ends in a newline, unless it is empty, and is safe for a terminal.
#pragma once

#include "jobs/job_status.hpp"

namespace klock {

// `width` is that of the terminal in columns, or 0 to keep all of the table. `with_output` puts the output of
// each job's last result, or the failures of its batch, below its row.
std::string jobs_table(const std::vector<JobStatus>& jobs, bool has_colour, std::size_t width = 0,
                       bool with_output = false);
// For a message: "backup", or "backup (user ann)" if JobStatus::user is set. The text has no newline.
std::string name_with_user(const std::string& name, const std::string& user);
// One message for each job that is late, or whose record is damaged. `with_failed` adds the jobs that have
// failed and are not paused.
std::string job_alerts(const std::vector<JobStatus>& jobs, bool with_failed, const std::string& store);
// For `klock status`: an indented line, or "" if the job has no result, and no call that has left items.
std::string last_run_line(const JobStatus& job);
// Says that `run` is under way, and that `lock` is its lock. The text has no newline.
std::string describe_running(const JobRun& run, const std::string& lock);

std::string jobs_json(const std::vector<JobStatus>& jobs);  // see klock-json(5)
std::string jobs_prometheus(const std::vector<JobStatus>& jobs, const std::string& store);

}  // namespace klock
