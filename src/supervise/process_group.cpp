// SPDX-License-Identifier: MIT
#include "supervise/process_group.hpp"

#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "supervise/signals.hpp"
#include "util/system_calls.hpp"

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <optional>
#include <unordered_map>
#include <utility>
#include <vector>

namespace klock {
namespace {

// The most processes that the search for subgroups visits before a signal is sent. The limit is low before
// SIGKILL, which must not be late, and then also applies to the search for unstoppable processes.
constexpr std::size_t k_checks_before_kill = 64;
constexpr std::size_t k_checks_before_stop = 1000;
// Searches that take this long together have waited for a processor.
constexpr Duration k_starved_search = std::chrono::milliseconds(100);
// This many such waits may pass before the caller gets to look at its clock again.
constexpr int k_waits_per_check = 10;

// Our descendants, parents first. A process whose parent dies during the walk becomes our child, so our own
// children are read a second time.
std::vector<pid_t> own_descendants() {
  ProcessTree tree;
  std::vector<pid_t> found;
  std::set<pid_t> seen;
  const auto add_children_of = [&](pid_t parent) {
    for (const pid_t child : tree.children_of(parent))
      if (seen.insert(child).second) found.push_back(child);
  };
  for (std::size_t pass = 0, next = 0; pass < 2; ++pass)
    for (add_children_of(getpid()); next < found.size(); ++next) add_children_of(found[next]);
  return found;
}

// A view of the processes that may belong to the command. The pids are read at once, and the details of each
// on first use. Details from different moments are enough to tell ancestry, because a descendant of a
// subreaper always remains its descendant. Works with only one free descriptor too, as the descriptor limit
// may leave no more.
class Processes {
 public:
  Processes() {
    if (!is_our_proc()) return;
    // In an outage all jobs of the host are stopped at once, and none has the time to read every process.
    hides_ = access("/proc/1/stat", R_OK) != 0;
    if (is_subreaper() && !hides_) pids_ = own_descendants();
    if (!pids_.empty()) return;
    pids_ = all_processes();
    // A sandbox may deny the listing. Each process still names its children.
    if (pids_.empty()) pids_ = own_descendants();
  }

  bool usable() const { return !pids_.empty(); }
  bool hides() const { return hides_; }  // whether /proc has the option hidepid
  const std::vector<pid_t>& pids() const { return pids_; }

  Presence presence(pid_t pid, ProcessFacts& process) {
    const auto known = seen_.find(pid);
    if (known == seen_.end()) return reread(pid, process);
    process = known->second.process;
    return known->second.presence;
  }

  Presence reread(pid_t pid, ProcessFacts& process) {
    const Presence presence = read_facts(pid, process);
    seen_[pid] = {presence, process};
    return presence;
  }

 private:
  struct Seen {
    Presence presence = Presence::unknown;
    ProcessFacts process;
  };

  bool hides_ = false;
  std::vector<pid_t> pids_;
  std::unordered_map<pid_t, Seen> seen_;
};

enum class Member { no, yes, unknown };

// Searches from the top, which also finds a process that /proc hides.
bool is_listed_below(pid_t root, pid_t hidden) {
  ProcessTree tree;
  std::vector<pid_t> below = tree.children_of(root);
  for (std::size_t i = 0; i < std::min(below.size(), k_checks_before_stop); ++i) {
    if (below[i] == hidden) return true;
    for (const pid_t child : tree.children_of(below[i])) below.push_back(child);
  }
  return false;
}

// Whether `process` descends from `root`. If an ancestor is missing from /proc, it has usually just died, so
// its child is read again to find the new parent. If the child still names the missing parent, /proc hides
// that parent from us.
Member descends(Processes& processes, ProcessFacts process, pid_t root) {
  while (process.parent != root) {
    if (process.parent <= 1) return Member::no;
    const pid_t above = process.parent;
    ProcessFacts parent;
    Presence seen = processes.presence(above, parent);
    if (seen == Presence::there) {
      process = parent;
    } else if (seen == Presence::gone) {
      seen = processes.reread(process.pid, process);
      if (seen == Presence::gone) return Member::no;
      if (process.parent == above) return is_listed_below(root, above) ? Member::yes : Member::no;
    }
    if (seen == Presence::unknown) return Member::unknown;
  }
  return Member::yes;
}

// Whether `pid`, for which may_belong() is true, is a living process of the command. Fills in `process`.
Member examine(Processes& processes, Scope scope, pid_t pid, ProcessFacts& process) {
  const pid_t self = getpid();
  if (pid == self) return Member::no;
  const Presence seen = processes.presence(pid, process);
  if (seen == Presence::gone) return Member::no;
  if (seen == Presence::unknown) return Member::unknown;
  if (process.is_dead()) return Member::no;
  if (scope == Scope::own_group) return Member::yes;
  // If a sandbox keeps us from adopting orphans, ancestry tells nothing. A group that is not shared with
  // klock, and is in our session, then has to do as proof.
  if (scope == Scope::subgroup && !is_subreaper() && getsid(pid) == getsid(0)) return Member::yes;
  return descends(processes, process, self);
}

// Whether `pid` is a living guard that has become our child, because its own (inner) klock has died. Such a
// guard is still stopping the inner command, in a process group that is not ours. Example: in `klock run a --
// klock run b -- work` the outer klock is killed. We kill the inner klock after our grace period, and then
// `work` gets the inner klock's grace period. Only we can keep `a` held until `work` has ended.
bool is_orphaned_guard(Processes& processes, pid_t pid) {
  if (pid == getpid() || getpgid(pid) != pid) return false;
  ProcessFacts process;
  return processes.presence(pid, process) == Presence::there && process.name == k_guard_name &&
         !process.is_dead() && process.parent == getpid();
}

bool is_a_guard(pid_t pid) {
  const auto facts = facts_of(pid);
  return facts && facts->name == k_guard_name;
}

bool is_relay(pid_t pid) {
  const auto facts = facts_of(pid);
  return facts && changes_user(*facts);
}

// Whether `child`, which is in another process group than `parent`, still counts as part of the command. It
// does not if it is a daemon, or the guard of an inner klock, which stops its own command.
bool is_subgroup(pid_t parent, pid_t child) {
  if (is_a_guard(child)) return false;
  if (getsid(child) == getsid(parent)) return true;
  const auto above = facts_of(parent);
  return above && stays_work_of(*above, facts_of(child).value_or(ProcessFacts{.pid = child, .name = {}}));
}

// Whether `process` descends from the guard of an inner klock and is in that guard's terminal session. The
// inner klock passes signals on to such a process, but not to a daemon, which has left the session.
bool is_of_inner_run(Processes& processes, ProcessFacts process) {
  const pid_t session = getsid(process.pid);
  while (process.parent != getpid() && processes.presence(process.parent, process) == Presence::there)
    if (process.name == k_guard_name) return getsid(process.pid) == session;
  return false;
}

enum class Children { none, living, some_dead };

Children children() {
  siginfo_t info{};
  if (waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) != 0)
    return errno == ECHILD ? Children::none : Children::some_dead;
  return info.si_pid == 0 ? Children::living : Children::some_dead;
}

// Whether `pid` is dead and is our only child. A stopped command usually ends like that, and this test then
// saves reading every process of the host. The death must be checked first: by the time a process is dead,
// its children have become ours, and none leaves our list of children until we reap it.
bool is_only_child_and_dead(pid_t pid) {
  return is_our_zombie(pid) && is_our_proc() && ProcessTree().children_of(getpid()) == std::vector{pid};
}

}  // namespace

// A cheap first test, by the process group alone. False proves that `pid` is no member; true does not prove
// that it is one.
bool ProcessGroup::may_belong(pid_t pid) const {
  if (scope_ == Scope::tree || pid == command_) return !is_left_out(pid);
  const pid_t group = getpgid(pid);
  return (group == group_ || (scope_ == Scope::shared_group && group == led_) ||
          subgroups_.contains(group)) &&
         !is_spared(pid) && !is_left_out(pid);
}

bool ProcessGroup::is_left_out(pid_t pid) const {
  for (; !others_.empty() && pid > 1 && pid != getpid(); pid = parent_of(pid))
    if (others_.contains(pid)) return true;
  return false;
}

// A signal to a whole group would reach its services too, so the members of such a group are signalled one by
// one.
void ProcessGroup::spare_services(bool spares) {
  starter_ = spares && is_our_proc() ? facts_of(command_) : std::nullopt;
  const auto is_service = [this](const ProcessFacts& one) { return is_spared(one.pid); };
  if (starter_ && std::ranges::none_of(all_descendants(getpid()), is_service)) starter_.reset();
}

bool ProcessGroup::is_spared(pid_t pid) const {
  if (!starter_) return false;
  for (auto one = facts_of(pid); one && one->pid != getpid(); one = facts_of(one->parent))
    if (is_under_nohup(*one, *starter_) || (one->parent == getpid() && one->session == one->pid)) return true;
  return false;
}

// Whether `child`, which we have adopted, is in a subgroup that is not known yet.
bool ProcessGroup::is_orphaned_step(pid_t child) const {
  const pid_t group = getpgid(child);
  if (group <= 0 || group == getpgrp() || may_belong(child) || getsid(child) != getsid(0)) return false;
  // Unlike the guard, the klock process may have inherited children from the program that executed it.
  return !is_a_guard(child) && is_a_guard(getpid()) && !is_spared(child);
}

void ProcessGroup::find_subgroups(std::size_t most) const {
  // Scope::tree needs no subgroups, but the search shows whether we are starved.
  if ((scope_ == Scope::tree && kill_time_ == k_never) || !is_our_proc()) return;
  ProcessTree tree;
  std::vector<std::pair<pid_t, bool>> members;  // true for the guard of an inner run, and its descendants
  const auto visit = [&](pid_t pid, bool is_inner) {
    if (may_belong(pid) || (is_inner && inner_groups_.contains(getpgid(pid))))
      members.emplace_back(pid, is_inner);
    else if (is_a_guard(pid) && !others_.contains(pid)) {
      members.emplace_back(pid, true);
      if (with_inner_runs_) kill(pid, k_hurry_signal);  // only that guard knows whether it has --tree
    }
  };
  for (const pid_t child : tree.children_of(getpid())) {
    if (is_stopping_ && is_orphaned_step(child)) subgroups_.insert(getpgid(child));
    visit(child, false);
  }
  for (std::size_t i = 0; i < std::min(members.size(), most); ++i) {
    const auto [parent, is_inner] = members[i];
    is_large_ = members.size() > k_most_of_small_job;
    kill_if_starved(parent);
    for (const pid_t child : tree.children_of(parent)) {
      const pid_t group = getpgid(child);
      if (group > 0 && !may_belong(child) && !is_spared(child) && is_subgroup(parent, child))
        (is_inner && !with_inner_runs_ ? inner_groups_ : subgroups_).insert(group);
      visit(child, is_inner);
    }
  }
  is_large_ = members.size() > k_most_of_small_job;
}

void ProcessGroup::include_inner_runs() {
  with_inner_runs_ = true;
  subgroups_.merge(inner_groups_);
}

Scope ProcessGroup::scope_of(pid_t pid) const {
  return subgroups_.contains(getpgid(pid)) ? Scope::subgroup : scope_;
}

std::optional<Unstoppable> ProcessGroup::unstoppable(pid_t root, std::size_t most) const {
  const auto is_member = [this](pid_t pid) {
    kill_if_starved(pid);
    return may_belong(pid);
  };
  return search_.find(root, is_member, most);
}

void ProcessGroup::claim_unstoppable() {
  search_.find(getpid(), [this](pid_t pid) { return !is_left_out(pid); });
}

void ProcessGroup::adopt_orphans() {
  // The command may be dying right now. Each of its children is found either below it or, afterwards, below
  // us.
  find_subgroups(k_checks_before_stop);
  const auto command = scope_ == Scope::tree || !is_our_proc() ? std::nullopt : facts_of(command_);
  if (!command) return;
  for (const ProcessFacts& child : all_children(getpid())) {
    const pid_t group = getpgid(child.pid);
    // A child that is older than the command was inherited from the program that executed klock.
    if (child.started < command->started || group <= 0 || group == getpgrp()) continue;
    if (!may_belong(child.pid) && !is_spared(child.pid) && is_subgroup(command_, child.pid))
      subgroups_.insert(group);
  }
}

pid_t ProcessGroup::end_with(int signal) {
  is_stopping_ = true;
  if (signal == SIGKILL && (is_large_ || scope_ == Scope::tree)) kill_known_groups();
  // Find the subgroups before sending: the signal may end the parents through which we find them.
  find_subgroups(signal == SIGKILL ? k_checks_before_kill : k_checks_before_stop);
  return send(signal, true);
}

pid_t ProcessGroup::signal(int signal) const {
  is_stopping_ |= signal == SIGTERM;
  if (asks_to_end(signal)) find_subgroups(k_checks_before_stop);
  // With Scope::tree, `to_subgroups` decides whether the commands of inner runs get the signal. They get a
  // termination signal from their own klock, and not from us.
  if (scope_ == Scope::tree) return send(signal, !asks_to_end(signal));
  // Subgroups get only TERM and CONT. A HUP or an INT must not end them, as the command may well survive it.
  return send(signal, signal == SIGTERM || signal == SIGCONT);
}

void ProcessGroup::signal_other_groups(int signal) const {
  if (scope_ != Scope::tree) return;
  Processes processes;
  if (!processes.usable()) return;
  for (const pid_t pid : processes.pids())
    if (ProcessFacts process; getpgid(pid) != group_ &&
                              examine(processes, scope_, pid, process) == Member::yes &&
                              !is_of_inner_run(processes, process))
      kill(pid, signal);
}

void ProcessGroup::signal_subgroups(int signal) const {
  for (const pid_t group : subgroups_) kill(-group, signal);
}

pid_t ProcessGroup::send(int signal, bool to_subgroups) const {
  if (is_subreaper() && children() == Children::none) return 0;
  // Search before sending: the signal may end the parent that shows that an unstoppable process belongs to
  // the command.
  const auto other = unstoppable(getpid(), signal == SIGKILL ? k_checks_before_kill : SIZE_MAX);
  deliver(signal, to_subgroups);
  return other && (signal == SIGKILL || !other->relayed) ? other->pid : 0;
}

void ProcessGroup::deliver(int signal, bool to_subgroups) const {
  if (scope_ == Scope::own_group && !starter_) {
    const bool elsewhere = command_ > 0 && getpgid(command_) != group_;
    kill(-group_, signal);
    if (elsewhere) kill(command_, signal);
    if (!to_subgroups || subgroups_.empty()) return;
  }
  Processes processes;
  if (!processes.usable()) {
    if (command_ > 0) kill(command_, signal);
    return;
  }
  for (const pid_t pid : processes.pids()) {
    ProcessFacts process;
    if (!may_belong(pid) || is_signalled_as_group(pid)) continue;
    const Member member = examine(processes, scope_of(pid), pid, process);
    if (signal == SIGKILL && (member == Member::yes || process.parent == getpid())) kill_group_of(pid);
    if (member != Member::yes) continue;
    if (scope_ == Scope::tree && pid != group_ && getpgid(pid) == pid) groups_in_tree_.insert(pid);
    kill_if_starved(pid);
    if (scope_ == Scope::tree && !to_subgroups && is_of_inner_run(processes, process)) continue;
    // Skip a member of a subgroup if the signal is not for subgroups, or if it is a termination signal that
    // the member's parent, such as sudo or su, forwards itself.
    if (subgroups_.contains(getpgid(pid)) &&
        (!to_subgroups || (asks_to_end(signal) && is_relay(process.parent))))
      continue;
    if (signal != SIGCONT || process.state == 'T') kill(pid, signal);
  }
  if (processes.hides()) deliver_to_hidden(signal, to_subgroups);
}

// A large job leaves us little of the processors, even while it dies, so its SIGKILL cannot wait for a
// search. The command's own group comes first, or its shell might start the next step.
void ProcessGroup::kill_known_groups() const {
  if (starter_) return;
  std::vector<pid_t> leaders;
  for (const pid_t group : scope_ == Scope::tree ? groups_in_tree_ : subgroups_) {
    pid_t above = group;
    while (above > 1 && above != getpid()) above = parent_of(above);
    if (above == getpid()) leaders.push_back(group);
  }
  if (scope_ == Scope::own_group || group_ == command_) kill(-group_, SIGKILL);
  if (command_ > 0) kill(command_, SIGKILL);
  for (const pid_t leader : leaders) kill_group_of(leader);
}

// A wait for the processor may fall into any search, or between two. So the searches share one clock.
void ProcessGroup::kill_if_starved(pid_t member) const {
  if (!is_large_ || kill_time_ == k_never) return;
  const Instant now = BootClock::now();
  const Duration awake = now - awake_since_;
  if (awake < k_starved_search || now + k_waits_per_check * awake < kill_time_) return;
  if (const pid_t group = getpgid(member); std::exchange(killed_group_, group) == group) return;
  kill_known_groups();
  if (scope_ == Scope::tree) kill_group_of(member);
}

// Only a signal to the group is sure to reach a worker that keeps forking its own successor. Even a zombie
// proves that the group's id has not been reused.
void ProcessGroup::kill_group_of(pid_t member) const {
  const pid_t group = getpgid(member);
  if (!starter_ && group > 1 && group != getpgrp() && (group != group_ || group == led_))
    kill(-group, SIGKILL);
}

// Signals the members that /proc does not list. With hidepid, /proc leaves out even our own user's processes
// if they are set-ID or not dumpable. Their parents still list them as children.
void ProcessGroup::deliver_to_hidden(int signal, bool to_subgroups) const {
  std::vector<ProcessFacts> descendants = all_children(getpid());
  while (!descendants.empty()) {
    const ProcessFacts process = std::move(descendants.back());
    descendants.pop_back();
    const bool is_hidden = process.state == 0;
    if (is_hidden && may_belong(process.pid) && !is_signalled_as_group(process.pid) &&
        (to_subgroups || !subgroups_.contains(getpgid(process.pid))))
      kill(process.pid, signal);
    if (to_subgroups || process.name != k_guard_name)
      for (ProcessFacts& child : all_children(process.pid)) descendants.push_back(std::move(child));
  }
}

bool ProcessGroup::alive() const {
  if (is_subreaper() && children() == Children::none) return false;
  // One reading of /proc is no proof: a member may fork and die before we reach it. Its child then becomes
  // ours, and stays in our list until we reap it.
  const auto our_children = [] {
    return is_our_proc() ? ProcessTree().children_of(getpid()) : std::vector<pid_t>();
  };
  std::vector<pid_t> before = our_children();
  if (is_stopping_) find_subgroups(k_checks_before_stop);
  if (any_alive() || any_alive() || unstoppable(getpid())) return true;
  std::ranges::sort(before);
  return std::ranges::any_of(our_children(), [&](pid_t child) {
    // A member may also have made a group of its own since the search for subgroups, as timeout(1) does.
    return (!std::ranges::binary_search(before, child) && may_belong(child)) ||
           (is_stopping_ && is_orphaned_step(child));
  });
}

bool ProcessGroup::any_alive() const {
  const Children ours = children();
  // Our children stand for all descendants only if orphans come to us, which a sandbox may deny.
  const bool has_all = is_subreaper();
  // With Scope::tree every descendant counts, so one living child is proof enough.
  if (ours == Children::living && scope_ == Scope::tree && others_.empty()) return true;
  if (has_all && ours == Children::some_dead && is_only_child_and_dead(command_)) return false;
  Processes processes;
  if (!processes.usable()) {
    if (scope_ != Scope::own_group) return may_have_descendants();
    siginfo_t info{};
    while (waitid(P_PGID, static_cast<id_t>(group_), &info, WEXITED | WNOHANG) == 0 && info.si_pid != 0)
      info = {};
    return kill(-group_, 0) == 0 || errno == EPERM;
  }
  for (const pid_t pid : processes.pids()) {
    ProcessFacts process;
    if (may_belong(pid) && examine(processes, scope_of(pid), pid, process) != Member::no) return true;
    if (!others_.contains(pid) && is_orphaned_guard(processes, pid)) return true;
  }
  return false;
}

}  // namespace klock
