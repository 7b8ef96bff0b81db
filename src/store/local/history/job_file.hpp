// SPDX-License-Identifier: MIT
// The local store's records of jobs (jobs/job_record.hpp), in one file beside the statistics.
#pragma once

#include "jobs/job_record.hpp"
#include "store/local/history/state_file.hpp"

namespace klock {

// Each line of a record has the word "job", the prefix and the job's name in front. Runs append to the file
// under a shared flock(2), and the run that passes a multiple of 256 KiB rewrites it under an exclusive one.
// No call waits for more than 200 ms. Thread-safe. Errors: no_room, refused, system.
class JobFile {
 public:
  // `chosen` is the lock directory that the user chose, or empty for the default. Touches no file.
  JobFile(const std::string& chosen, const std::string& prefix);

  Status append(const std::string& name, const std::string& lines) const;
  Result<StoredJobs> read(const std::string& name) const;  // see JobStore::read_jobs(); creates no file
  Result<bool> forget(const std::string& name) const;
  std::optional<Finding> examine() const {
    const auto fault = file_.examine();
    return fault ? fault : file_.examine_room();
  }

 private:
  Result<bool> rewrite_without(const std::string& name) const;

  StateFile file_;
  std::string prefix_;
};

}  // namespace klock
