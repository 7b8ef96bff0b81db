// SPDX-License-Identifier: MIT
// Finds the children that a process has started shortly before it died, and that a keeper has not seen below
// that process.
#pragma once

#include "proc/process_facts.hpp"
#include "proc/process_tag.hpp"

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

// Guesses which orphans a script has left, by their tag, or else by their process group, age and working
// directory. Such an orphan may also come from the script's caller, so the guess is good for a warning, but
// not for a signal.
class LikelyOrphans {
 public:
  // Tags the shell, and the subshells and scripts through which it has called us. Of other processes, only
  // those count that begin after this call.
  explicit LikelyOrphans(pid_t shell);

  // Notes the shell's current working directory. Does nothing once the shell is ending.
  void follow_shell();
  std::vector<ProcessFacts> find() const;               // with their descendants
  std::vector<ProcessFacts> tagged_in_session() const;  // cheaper, and without a guess
  // Whether `orphan` has the tag, and was not started as a service, with setsid(1) or nohup(1).
  bool is_worker(const ProcessFacts& orphan) const;
  // Whether the tags show that the process does not descend from the shell. Far cheaper than facts_of().
  bool is_of_other_script(pid_t pid) const { return tag_.has_other_tag(pid); }
  pid_t shell() const { return shell_.pid; }  // 0 if /proc does not show the shell
  void untag_shell() const { tag_.remove(); }

 private:
  const ProcessFacts shell_;
  const pid_t group_;
  const pid_t session_;
  ProcessTag tag_;
  const Instant since_ = BootClock::now();
  ino_t directory_ = 0;
};

}  // namespace klock
