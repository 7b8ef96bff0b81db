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
  // Touches no file.
  JobFile(const StateDirectory& directory, const std::string& prefix);

  Status append(const std::string& name, const std::string& lines) const;
  Result<StoredJobs> read(const std::string& name) const;  // see JobStore::read_jobs(); creates no file
  off_t size() const;                                      // in bytes
  Result<bool> forget(const std::string& name) const;
  bool is_full() const { return file_.examine_room().has_value(); }
  const std::string& directory() const { return file_.directory(); }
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
