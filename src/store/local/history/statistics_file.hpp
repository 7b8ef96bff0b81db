// SPDX-License-Identifier: MIT
#pragma once

#include "lease/statistics.hpp"
#include "store/local/history/state_file.hpp"
#include "util/result.hpp"

#include <string>
#include <vector>

namespace klock {

// The statistics of the local store: `statistics` beside the log (event_file.hpp). A slot of 8 KiB for each
// group, found by the digest of its name; written under the kernel's lock on the slot. If that lock is busy
// for more than a few milliseconds, or 100 for a result, the event is not counted. When all slots are taken,
// a group that has not been used for 30 days gives way to a new one; see also k_most_groups. Thread-safe.
//
//   [0, 8192)   the slot of k_other_group
//   from 8192   k_most_groups slots
class StatisticsFile {
 public:
  // `chosen`: as for EventFile. Touches nothing.
  explicit StatisticsFile(const std::string& chosen);

  // Errors: refused, system; also of a file that is not ours.
  Status add(const std::string& group, const Event& event) const;

  // Sorted by group. A file that is not there has none. Errors as above.
  Result<std::vector<GroupStatistics>> read() const;

  std::optional<Finding> examine() const { return file_.examine(); }

 private:
  StateFile file_;
};

}  // namespace klock
