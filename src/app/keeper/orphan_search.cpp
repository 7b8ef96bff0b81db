// SPDX-License-Identifier: MIT
#include "app/keeper/orphan_search.hpp"

#include "proc/process_kind.hpp"
#include "proc/process_tag.hpp"
#include "proc/procfs.hpp"
#include "util/interrupt.hpp"

#include <unistd.h>

#include <algorithm>
#include <iterator>
#include <unordered_set>
#include <utility>

namespace klock {
namespace {

// An orphan that seems to have started up to this long too early still counts: /proc rounds the start of a
// process down, and a fork may have been under way.
constexpr Duration k_start_tolerance = 2 * k_clock_tick;
constexpr Duration k_longest_exec = std::chrono::milliseconds(100);

// Returns the command line of `process`. Retries until `limit`, because in the middle of execve(2) a process
// shows neither its command line nor its environment.
std::vector<std::string> words_after_exec(const ProcessFacts& process, Instant limit) {
  for (;;) {
    std::vector<std::string> words = process.words();
    const bool is_blank = words.empty() || words.front().empty();
    if (!is_blank || has_ended(process) || BootClock::now() >= limit) return words;
    sleep_until(BootClock::now() + std::chrono::milliseconds(1), {});
  }
}

}  // namespace

void OrphanSearch::add_parent(const ProcessFacts& parent) {
  sessions_.insert(getsid(parent.pid));
  command_lines_.insert(parent.words());
  std::ranges::copy(tags_of(parent.pid), std::inserter(tags_, tags_.end()));
}

// Another run of the same script, under another hold, has forks with the same command line.
bool OrphanSearch::has_only_other_tags(pid_t orphan) const {
  const std::vector<std::uint64_t> tags = tags_of(orphan);
  return !tags.empty() && !tags_.empty() && std::ranges::find_first_of(tags, tags_) == tags.end();
}

OrphanSearch::Found OrphanSearch::search(Instant since, const Test& is_ours, const Action& at_once) const {
  Found found;
  if (!is_our_proc()) return found;
  // Even if /proc hides the reaper, its children name it as their parent.
  const ProcessFacts reaper = facts_of(getppid()).value_or(ProcessFacts{.pid = getppid(), .name = {}});
  const Instant limit = BootClock::now() + k_longest_exec;
  const auto is_wanted = [&](const ProcessFacts& orphan) {
    const std::vector<std::string> words = words_after_exec(orphan, limit);
    // All guards have the same command line.
    const bool is_fork = orphan.only_forked && !is_guard(orphan) && command_lines_.contains(words) &&
                         words != reaper.words() && !has_only_other_tags(orphan.pid);
    return is_fork || (is_ours && is_ours(orphan));
  };
  std::unordered_set<pid_t> seen;
  // Returns false if a process has died meanwhile, which may have left new orphans.
  const auto read_list = [&] {
    bool is_settled = true;
    // The youngest orphans are at the end of the list, and may live only for a moment.
    for (std::vector<pid_t> pids = ProcessTree().children_of(reaper.pid); !pids.empty();) {
      const pid_t pid = pids.back();
      pids.pop_back();
      if (!seen.insert(pid).second) continue;
      const pid_t session = getsid(pid);
      if (session >= 0 && !sessions_.contains(session)) continue;
      auto orphan = session >= 0 ? facts_of(pid) : std::nullopt;
      if (orphan && orphan->started + k_start_tolerance < since) continue;
      const bool wanted = orphan && is_wanted(*orphan);
      if (const auto now = facts_of(pid); now && !now->is_exiting) {
        if (wanted && at_once) at_once(*orphan);
        if (wanted) found.orphans.push_back(*std::move(orphan));
      } else {
        // A dying process loses its environment before its children pass to the reaper.
        if (now) std::ranges::copy(ProcessTree().children_of(pid), std::back_inserter(pids));
        is_settled = false;
      }
    }
    return is_settled;
  };
  // The kernel may skip a process if another one leaves the list, so a single reading proves nothing.
  for (int pass = 0, settled = 0; settled < 2 && found.is_complete; ++pass) {
    settled = read_list() ? settled + 1 : 0;
    found.is_complete = settled > 0 || pass == 0 || BootClock::now() < limit;
  }
  std::ranges::reverse(found.orphans);
  return found;
}

}  // namespace klock
