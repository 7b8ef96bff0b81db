// SPDX-License-Identifier: MIT
// Merges the lock states, logs and statistics of a Redlock's servers into one view. `answers` always has one
// entry for each server, nullopt if that server did not answer, and a majority must have answered. Everything
// but EventMerger is pure.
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

// A hold is shown if a majority has it, or may have it when the silent servers are counted. If there is no
// such hold, but so many servers are taken that nobody could get a majority, all holds are shown. A hold's
// age and time left are the longest that a majority of the servers reach (the shortest, if too few report
// them). Its fence is the greatest that any server reports.
LockState merge_states(const LockName& lock, const std::vector<std::optional<LockState>>& answers);

// Applies merge_states() to every lock that any server lists, and leaves out the locks that turn out to be
// free and without waiters. The result is sorted by name.
std::vector<LockState> merge_lists(const std::vector<std::optional<std::vector<LockState>>>& answers);

// Removes the duplicates from the servers' logs. Each server writes its own log, so most events appear in
// several. The n-th event of one kind for one claim is taken to be the same event on every server.
class EventMerger {
 public:
  // Returns the events in `pages` (one page for each server) that no earlier call has returned, oldest first.
  std::vector<Event> merge(const std::vector<std::optional<std::vector<Event>>>& pages);

 private:
  struct Count {
    std::map<std::size_t, std::size_t> seen;  // how many such events each server has logged
    std::size_t returned = 0;
  };
  std::map<std::string, Count> counts_;
};

// join_positions() packs one log position for each server into a string, and split_positions() unpacks that
// string. A server without a position has an empty one.
std::string join_positions(const std::vector<std::string>& positions);
std::vector<std::string> split_positions(const std::string& joined, std::size_t servers);

// Returns for each group the figures of the server that has counted the most events other than expiries, with
// the time of the last success that any server has seen. The result is sorted by group.
std::vector<GroupStatistics> merge_statistics(
    const std::vector<std::optional<std::vector<GroupStatistics>>>& answers);

}  // namespace klock::redlock
