// SPDX-License-Identifier: MIT
// Recognises the processes that a script has started under its hold, wherever they are by now.
#pragma once

#include "proc/process_facts.hpp"
#include "proc/process_tag.hpp"

#include <string>
#include <vector>

namespace klock {

// Such a process has the script's tag, or the hold's token in its environment. Both are needed: a subshell
// and `env -i` show only the tag, and a login by su(1) keeps only the token. Nothing here blocks.
class ScriptTag {
 public:
  // Tags the shell, and the subshells and scripts through which it has called us. `hold_id` is empty if the
  // script gets no token.
  ScriptTag(pid_t shell, std::string hold_id);

  bool is_on(pid_t pid) const;
  // All such processes, apart from the shell. Reads all of /proc.
  std::vector<ProcessFacts> find() const;
  // Only the tagged orphans in the shell's session, and their descendants, which is far cheaper.
  std::vector<ProcessFacts> find_orphans() const;
  void remove() const { tag_.remove(); }

 private:
  const ProcessFacts shell_;
  const std::string hold_id_;
  ProcessTag tag_;
};

}  // namespace klock
