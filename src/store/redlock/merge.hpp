// SPDX-License-Identifier: MIT
#pragma once

#include "lease/event.hpp"
#include "lease/lock_state.hpp"
#include "lease/statistics.hpp"

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace klock::redlock {

// Merges the answers of several servers. `answers`: one for each server, nullopt if it did not answer; a
// majority has answered. All pure, except for the state of EventMerger.

// A hold is shown if a majority has it, or may have it when the silent servers are counted. If there is no
// such hold, but so many servers are taken that nobody could get a majority, all holds are shown. Times are
// those that a majority reaches; the fence is the greatest.
LockState merge_states(const LockName& lock, const std::vector<std::optional<LockState>>& answers);

// The same of all locks that any server names, sorted by name.
std::vector<LockState> merge_lists(const std::vector<std::optional<std::vector<LockState>>>& answers);

// Each server writes its own log, so most events are in several: the n-th of one kind that happened to one
// claim is the same everywhere.
class EventMerger {
 public:
  // Those of `pages` (one for each server) that were not returned before, oldest first.
  std::vector<Event> merge(const std::vector<std::optional<std::vector<Event>>>& pages);

 private:
  struct Count {
    std::map<std::size_t, std::size_t> seen;  // by server
    std::size_t told = 0;
  };
  std::map<std::string, Count> counts_;
};

// Joins the log positions of several servers into one, and splits it again. Empty: no position.
std::string join_positions(const std::vector<std::string>& positions);
std::vector<std::string> split_positions(const std::string& joined, std::size_t servers);

// For each group, the figures of the server that has counted most, and the last success that any server has
// seen. Sorted.
std::vector<GroupStatistics> merge_statistics(
    const std::vector<std::optional<std::vector<GroupStatistics>>>& answers);

}  // namespace klock::redlock
