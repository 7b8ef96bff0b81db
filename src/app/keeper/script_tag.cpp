// SPDX-License-Identifier: MIT
#include "app/keeper/script_tag.hpp"

#include "holder/hold_label.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"

#include <unistd.h>

#include <algorithm>
#include <iterator>
#include <set>

namespace klock {

ScriptTag::ScriptTag(pid_t shell, std::string hold_id)
    : shell_(facts_of(shell).value_or(ProcessFacts{})),
      hold_id_(std::move(hold_id)),
      tag_(is_init(shell_) ? 0 : shell_.pid) {
  for (const ProcessFacts& caller : ancestors_below(shell_))
    if (!is_klock(caller) && !is_guard(caller)) tag_.share_with(caller.pid);
}

bool ScriptTag::is_on(pid_t pid) const {
  return tag_.is_on(pid) || (!hold_id_.empty() && runs_under_hold(pid, hold_id_));
}

std::vector<ProcessFacts> ScriptTag::find() const {
  std::vector<ProcessFacts> found;
  if (!is_our_proc()) return found;
  std::set<pid_t> seen{shell_.pid};
  // A process that ends during the first reading may leave a child to the second.
  for (int reading = 0; reading < 2; ++reading)
    for (const pid_t pid : all_processes()) {
      if (!seen.insert(pid).second || tag_.has_other_tag(pid)) continue;
      auto one = !hold_id_.empty() || tag_.is_on(pid) ? facts_of(pid) : std::nullopt;
      if (one && one->started >= shell_.started && is_on(pid)) found.push_back(*std::move(one));
    }
  return found;
}

std::vector<ProcessFacts> ScriptTag::find_orphans() const {
  std::vector<ProcessFacts> found;
  if (!is_our_proc()) return found;
  for (const pid_t pid : ProcessTree().children_of(getppid())) {
    if (pid == shell_.pid || getsid(pid) != shell_.session || !tag_.is_on(pid)) continue;
    if (auto orphan = facts_of(pid)) found.push_back(*std::move(orphan));
    std::ranges::move(all_descendants(pid), std::back_inserter(found));
  }
  return found;
}

}  // namespace klock
