// SPDX-License-Identifier: MIT
// A store that shows all state directories of one user as one; see HostStore::user_stores().
#pragma once

#include "jobs/job_record.hpp"
#include "store/local/host/host_directories.hpp"

namespace klock {

struct UserDirectories {
  std::vector<Announcement> present;
  std::vector<Announcement> missing;  // only JobStore::forget_job() is about these
};

// `host` must outlive the store.
std::unique_ptr<LockStore> open_user_store(HostDirectories& host, UserDirectories directories);

// For a Visitor: like JobFile::read(). Errors: also system, for far more than klock writes.
Result<StoredJobs> read_bounded_jobs(const StateDirectory& directory, const std::string& prefix,
                                     const std::string& name);

// For a Visitor: reads `markers`. The result is empty if none exists. unpack_markers() turns it into one
// element for each of the `count` markers.
VisitResult pack_markers(const StateDirectory& directory, const std::vector<MarkerName>& markers);
BriefMarkers unpack_markers(const std::vector<std::string>& texts, std::size_t count);

}  // namespace klock
