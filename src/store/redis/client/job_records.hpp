// SPDX-License-Identifier: MIT
// The hash with the records of a prefix's jobs (jobs/job_record.hpp). The scripts of a lock append to
// it by themselves, with write_job() of scripts/base.lua.
#pragma once

#include "jobs/job_record.hpp"
#include "lease/hold.hpp"
#include "store/redis/client/client.hpp"

namespace klock::redis {

// Works with and without scripts. Each call returns by `deadline`.
struct JobRecords {
  // In place of a name, which has no spaces.
  static constexpr std::string_view k_all = " ";

  Client& client;  // for the server that has `key`
  const std::string& key;
  Instant deadline;
  Interrupt interrupt = {};
  bool tries_scripts = true;

  Io<StoredJobs> read(std::string_view name) const;
  Io<void> append(const std::string& name, const std::string& lines) const {
    return change({{name, {}, {}}}, lines);
  }
  // Applies tidy_jobs() to one record or to all, and does nothing for the name "". Best effort.
  void tidy(std::string_view name) const;

 private:
  Io<void> change(const std::vector<JobChange>& changes, const std::string& lines) const;
  Io<void> change_without_scripts(const std::vector<JobChange>& changes, const std::string& lines) const;
};

// The scripts' argument for the event of `claim`; "" if the claim is of no job.
std::string job_argument(EventKind kind, const Claim& claim, const HoldEnd& end = {});

}  // namespace klock::redis
