// SPDX-License-Identifier: MIT
// The statistics of the local store, in the file `statistics` beside the log (event_file.hpp).
#pragma once

#include "lease/statistics.hpp"
#include "store/local/history/state_file.hpp"
#include "util/result.hpp"

#include <string>
#include <vector>

namespace klock {

// Each group has a slot of 8 KiB in the file, which is found by the digest of the group's name and written
// under a kernel lock on that slot. An event is not counted if that lock stays busy for about 120 ms,
// or for about a second if the event has a run's result. When all slots are taken, a group that has not been
// used for 30 days gives way to a new group; see also k_most_groups. Thread-safe.
//
//   [0, 8192)   the slot of k_other_group
//   from 8192   k_most_groups slots
class StatisticsFile {
 public:
  // Touches no file.
  explicit StatisticsFile(const StateDirectory& directory);

  // Errors: refused, also for a file that is not klock's; system.
  Status add(const std::string& group, const Event& event) const;

  // Returns the groups, sorted by name. A missing file has no groups. Errors: refused, system.
  Result<std::vector<GroupStatistics>> read() const;

  std::optional<Finding> examine() const { return file_.examine(); }

 private:
  StateFile file_;
};

}  // namespace klock
