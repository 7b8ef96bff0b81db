// SPDX-License-Identifier: MIT
// Finds the children that a process has started shortly before it died, and that a keeper has not seen below
// that process.
#pragma once

#include "proc/process_facts.hpp"

#include <functional>
#include <set>
#include <string>
#include <vector>

namespace klock {

// An orphan of the work is adopted by the same process that has adopted the keeper, so the search goes
// through the children of our parent.
class OrphanSearch {
 public:
  using Test = std::function<bool(const ProcessFacts&)>;
  using Action = std::function<void(const ProcessFacts&)>;
  struct Found {
    std::vector<ProcessFacts> orphans;
    bool is_complete = true;  // false if orphans have kept dying until the time was up
  };

  // Call this for each possible parent, while it lives.
  void add_parent(const ProcessFacts& parent);

  // The living orphans that have started at `since` or later in the process session of a parent, and that are
  // either a parent's fork or accepted by `is_ours`, which may be empty. May wait 100 ms for them to finish
  // an exec. Calls `at_once` for each of them as soon as it is found.
  Found search(Instant since, const Test& is_ours, const Action& at_once = {}) const;
  std::vector<ProcessFacts> find(Instant since, const Test& is_ours) const {
    return search(since, is_ours).orphans;
  }

 private:
  bool has_only_other_tags(pid_t orphan) const;

  std::set<std::uint64_t> tags_;
  std::set<std::vector<std::string>> command_lines_;
  std::set<pid_t> sessions_;
};

}  // namespace klock
