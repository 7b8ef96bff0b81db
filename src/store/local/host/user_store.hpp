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

// What a Visitor has found for a list of names, each with the position of its name. A list may have a million
// names, of which most directories know none.
template <class T>
using FoundAt = std::vector<std::pair<std::size_t, T>>;

// One element for each of the `count` names.
template <class T>
std::vector<std::optional<T>> by_position(const FoundAt<T>& found, std::size_t count) {
  std::vector<std::optional<T>> all(count);
  for (const auto& [position, value] : found) all.at(position) = value;
  return all;
}

// For a Visitor: like Marks::read().
using FoundMarks = FoundAt<BriefMark>;
Result<FoundMarks> find_marks(const StateDirectory& directory, const std::vector<MarkName>& marks);

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(MarkNote, file, mtime, digest, has_grown)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(BriefMark, since_wall_ms, note)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(ProcessInfo, user, host, pid, program, message, by_pattern)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Pause, who, since_wall_ms, until_wall_ms)

}  // namespace klock
