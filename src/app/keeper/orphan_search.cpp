// SPDX-License-Identifier: MIT
#include "app/keeper/orphan_search.hpp"

#include "holder/hold_label.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "util/interrupt.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <iterator>
#include <unordered_set>
#include <utility>

namespace klock {
namespace {

// An orphan that seems to have started up to this long too early still counts: /proc rounds the start of a
// process down, and a fork may have been under way.
constexpr Duration k_start_tolerance = std::chrono::milliseconds(20);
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

// Uses only cached attributes, as a dead file server must not keep the keeper from a stop.
ino_t working_directory_of(const ProcessFacts& process) {
  struct statx info {};
  return statx(AT_FDCWD, process.path("cwd").c_str(), AT_STATX_DONT_SYNC, STATX_INO, &info) == 0
             ? info.stx_ino
             : 0;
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
  for (int round = 0, settled = 0; settled < 2 && found.is_complete; ++round) {
    settled = read_list() ? settled + 1 : 0;
    found.is_complete = settled > 0 || round == 0 || BootClock::now() < limit;
  }
  std::ranges::reverse(found.orphans);
  return found;
}

LikelyOrphans::LikelyOrphans(pid_t shell)
    : shell_(facts_of(shell).value_or(ProcessFacts{})),
      group_(getpgid(shell)),
      session_(getsid(shell)),
      tag_(is_init(shell_) ? 0 : shell_.pid) {
  follow_shell();
  const std::vector<ProcessFacts> callers = ancestor_processes();
  const auto end = std::ranges::find(callers, shell_.pid, &ProcessFacts::pid);
  for (auto caller = callers.begin(); end != callers.end() && caller != end; ++caller)
    if (!is_klock(*caller) && !is_guard(*caller)) tag_.share_with(caller->pid);
}

void LikelyOrphans::follow_shell() {
  if (const ino_t directory = working_directory_of(shell_); directory != 0) directory_ = directory;
}

bool LikelyOrphans::is_worker(const ProcessFacts& orphan) const {
  return tag_.is_on(orphan.pid) &&
         !is_service(orphan, shell_, {.has_job_failed = true, .is_detached = getsid(orphan.pid) != session_});
}

std::vector<ProcessFacts> LikelyOrphans::tagged_in_session() const {
  std::vector<ProcessFacts> found;
  if (!is_our_proc()) return found;
  for (const pid_t pid : ProcessTree().children_of(getppid()))
    if (auto one =
            pid != shell_.pid && getsid(pid) == session_ && tag_.is_on(pid) ? facts_of(pid) : std::nullopt)
      found.push_back(*std::move(one));
  return found;
}

std::vector<ProcessFacts> LikelyOrphans::find() const {
  const bool leads_group = group_ == shell_.pid;
  // If the shell's caller adopts the orphans, its next command looks like an orphan.
  const bool may_guess = leads_group || shell_.parent != getppid();
  if (shell_.pid == 0 || !is_our_proc()) return {};
  std::vector<ProcessFacts> found;
  std::unordered_set<pid_t> seen;
  // An orphan that ends during the first reading leaves its children to the second.
  for (int reading = 0; reading < 2; ++reading)
    for (const pid_t pid : ProcessTree().children_of(getppid())) {
      if (!seen.insert(pid).second) continue;
      const pid_t group = getpgid(pid);
      // timeout(1), for example, makes a process group of its own.
      const bool is_near = may_guess && (group == group_ || (group == pid && getsid(pid) == session_));
      const bool is_tagged = tag_.is_on(pid);
      auto one = (is_tagged || is_near) && pid != shell_.pid ? facts_of(pid) : std::nullopt;
      if (!one || (!is_tagged && one->started + k_start_tolerance < since_)) continue;
      if (is_tagged || (leads_group && group == group_) ||
          (working_directory_of(*one) == directory_ && !runs_under_other_holds(pid)))
        found.push_back(*std::move(one));
    }
  // A warning names the first process, which should not be another job's.
  std::stable_partition(found.begin(), found.end(),
                        [this](const ProcessFacts& one) { return tag_.is_on(one.pid); });
  for (const ProcessFacts& orphan : std::vector(found))
    std::ranges::move(all_descendants(orphan.pid), std::back_inserter(found));
  return found;
}

}  // namespace klock
