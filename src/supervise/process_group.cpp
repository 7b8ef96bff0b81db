// SPDX-License-Identifier: MIT
#include "supervise/process_group.hpp"

#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "supervise/signals.hpp"
#include "util/fd.hpp"
#include "util/files/directory.hpp"
#include "util/text/number.hpp"

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace klock {
namespace {

constexpr std::size_t k_looks_before_kill = 64;  // processes: a kill must not be late
constexpr std::size_t k_looks_before_stop = 1000;

struct Process {
  pid_t pid = 0;
  pid_t parent = 0;
  bool alive = false;
  bool stopped = false;
  bool is_guard = false;
};

enum class Look { there, gone, unknown };

std::optional<pid_t> parse_pid(std::string_view text) {
  const auto pid = to_number<pid_t>(text);
  if (!pid || *pid <= 0) return std::nullopt;
  return pid;
}

// The system's processes. The pids are read at once, the details on first use. That is enough to tell
// ancestry, because a descendant of a subreaper always remains one. Takes one descriptor at a time, as a
// command's limit may leave no more.
class Processes {
 public:
  Processes() {
    if (!is_our_proc()) return;
    const Directory directory = open_directory("/proc");
    usable_ = directory != nullptr;
    while (const dirent* entry = directory ? readdir(directory.get()) : nullptr)
      if (const auto pid = parse_pid(entry->d_name)) pids_.push_back(*pid);
  }

  bool usable() const { return usable_; }
  const std::vector<pid_t>& pids() const { return pids_; }

  Look look(pid_t pid, Process& process) {
    const auto known = seen_.find(pid);
    if (known == seen_.end()) return look_again(pid, process);
    process = known->second.process;
    return known->second.look;
  }

  Look look_again(pid_t pid, Process& process) {
    const Look look = read_stat(pid, process);
    seen_[pid] = {look, process};
    return look;
  }

 private:
  struct Seen {
    Look look = Look::unknown;
    Process process;
  };

  static Look read_stat(pid_t pid, Process& process) {
    std::array<char, 32> path{};
    std::snprintf(path.data(), path.size(), "/proc/%d/stat", pid);
    const Fd file(open(path.data(), O_RDONLY | O_CLOEXEC));
    std::array<char, 512> text{};
    const ssize_t length = file ? read(file.get(), text.data(), text.size() - 1) : -1;
    if (length <= 0) return length == 0 || errno == ENOENT || errno == ESRCH ? Look::gone : Look::unknown;
    return parse(text.data(), pid, process) ? Look::there : Look::unknown;
  }

  static bool parse(const char* text, pid_t pid, Process& process) {
    const char* name = std::strchr(text, '(');
    const char* after_name = std::strrchr(text, ')');  // the name may hold spaces and parentheses itself
    if (name == nullptr || after_name == nullptr) return false;
    const std::string_view comm(name + 1, static_cast<std::size_t>(after_name - name - 1));
    process.is_guard = comm == k_guard_name;
    char state = 0;
    int threads = 0;
    if (std::sscanf(after_name + 1, " %c %d %*d %*d %*d %*d %*u %*u %*u %*u %*u %*u %*u %*d %*d %*d %*d %d",
                    &state, &process.parent, &threads) != 3)
      return false;
    process.pid = pid;
    // A process whose first thread has ended looks like a zombie while the others run.
    process.alive = (state != 'Z' && state != 'X') || threads > 1;
    process.stopped = state == 'T';
    return true;
  }

  bool usable_ = false;
  std::vector<pid_t> pids_;
  std::unordered_map<pid_t, Seen> seen_;
};

enum class Member { no, yes, unknown };

// Goes up from `process` to `root`. When an ancestor is not there any more it has just died, and its child
// has a new parent by now; if the child still names it, we are not allowed to see it.
Member descends(Processes& processes, Process process, pid_t root) {
  while (process.parent != root) {
    if (process.parent <= 1) return Member::no;
    const pid_t above = process.parent;
    Process parent;
    Look seen = processes.look(above, parent);
    if (seen == Look::there) {
      process = parent;
    } else if (seen == Look::gone) {
      seen = processes.look_again(process.pid, process);
      if (seen == Look::gone || process.parent == above) return Member::no;
    }
    if (seen == Look::unknown) return Member::unknown;
  }
  return Member::yes;
}

// Checks a process that may belong to the command.
Member examine(Processes& processes, Scope scope, pid_t pid, Process& process) {
  const pid_t self = getpid();
  if (pid == self) return Member::no;
  const Look seen = processes.look(pid, process);
  if (seen == Look::gone) return Member::no;
  if (seen == Look::unknown) return Member::unknown;
  if (!process.alive) return Member::no;
  return scope == Scope::own_group ? Member::yes : descends(processes, process, self);
}

// The guard of a klock that ran within the command and has been killed: it still stops what that one ran, in
// a group that is not ours. Example: in `klock run a -- klock run b -- work` the outer klock is killed. We
// kill the inner klock after our grace period, and then `work` gets the inner one's. Only we can keep `a`
// held until then.
bool is_orphaned_guard(Processes& processes, pid_t pid) {
  if (pid == getpid() || getpgid(pid) != pid) return false;
  Process process;
  return processes.look(pid, process) == Look::there && process.is_guard && process.alive &&
         process.parent == getpid();
}

bool is_a_guard(pid_t pid) {
  const auto facts = facts_of(pid);
  return facts && facts->name == k_guard_name;
}

bool is_relay(pid_t pid) {
  const auto facts = facts_of(pid);
  return facts && changes_user(*facts);
}

// Whether the other group of `child` is still at work for `parent`. A process that leaves the session by
// itself wants to be a daemon; and the guard of a klock within the command stops its command itself.
bool is_subgroup(pid_t parent, pid_t child) {
  return !is_a_guard(child) && (getsid(child) == getsid(parent) || is_relay(parent));
}

// Whether a klock within the command passes signals on to it. To a daemon it does not.
bool is_of_inner_run(Processes& processes, Process process) {
  const pid_t session = getsid(process.pid);
  while (process.parent != getpid() && processes.look(process.parent, process) == Look::there)
    if (process.is_guard) return getsid(process.pid) == session;
  return false;
}

enum class Children { none, living, some_dead };

Children children() {
  siginfo_t info{};
  if (waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) != 0)
    return errno == ECHILD ? Children::none : Children::some_dead;
  return info.si_pid == 0 ? Children::living : Children::some_dead;
}

// The usual end of a stopped command, which needs no look at every process of the host. In this order: the
// children of a process are ours by the time it is dead, and none leaves our list until we reap it.
bool is_only_child_and_dead(pid_t pid) {
  siginfo_t info{};
  if (pid <= 0 || waitid(P_PID, static_cast<id_t>(pid), &info, WEXITED | WNOHANG | WNOWAIT) != 0)
    return false;
  return info.si_pid == pid && is_our_proc() && ProcessTree().children_of(getpid()) == std::vector{pid};
}

}  // namespace

// Dismisses most processes by one call.
bool ProcessGroup::may_belong(pid_t pid) const {
  if (scope_ == Scope::tree || pid == command_) return true;
  const pid_t group = getpgid(pid);
  return group == group_ || (scope_ == Scope::shared_group && group == led_) || subgroups_.contains(group);
}

void ProcessGroup::find_subgroups(std::size_t most) const {
  if (scope_ == Scope::tree || !is_our_proc()) return;
  ProcessTree family;
  std::vector<pid_t> members = family.children_of(getpid());
  const auto leads_on = [this](pid_t pid) {
    return may_belong(pid) || (with_inner_runs_ && is_a_guard(pid));
  };
  std::erase_if(members, [&](pid_t pid) { return !leads_on(pid); });
  for (std::size_t i = 0; i < std::min(members.size(), most); ++i)
    for (const pid_t child : family.children_of(members[i])) {
      const pid_t group = getpgid(child);
      if (group > 0 && !may_belong(child) && is_subgroup(members[i], child)) subgroups_.insert(group);
      if (leads_on(child)) members.push_back(child);
    }
}

// A subgroup's id may be reused by unrelated processes.
Scope ProcessGroup::scope_of(pid_t pid) const {
  return subgroups_.contains(getpgid(pid)) ? Scope::shared_group : scope_;
}

std::optional<Unstoppable> ProcessGroup::unstoppable(pid_t root, std::size_t most) const {
  return search_.find(
      root, [this](pid_t pid) { return may_belong(pid); }, most);
}

void ProcessGroup::claim_unstoppable() {
  search_.find(getpid(), [](pid_t) { return true; });
}

pid_t ProcessGroup::end_with(int signal) {
  // First: the signal may end the parents by which we know them.
  find_subgroups(signal == SIGKILL ? k_looks_before_kill : k_looks_before_stop);
  return send(signal, true);
}

pid_t ProcessGroup::signal(int signal) const {
  if (asks_to_end(signal)) find_subgroups(k_looks_before_stop);
  // The subgroups of a tree are the commands of inner runs, which get it from their own klock.
  if (scope_ == Scope::tree) return send(signal, !asks_to_end(signal));
  // A HUP or INT may well be one that the command lives through.
  return send(signal, signal == SIGTERM || signal == SIGCONT);
}

void ProcessGroup::signal_other_groups(int signal) const {
  if (scope_ != Scope::tree) return;
  Processes processes;
  if (!processes.usable()) return;
  for (const pid_t pid : processes.pids())
    if (Process process; getpgid(pid) != group_ && examine(processes, scope_, pid, process) == Member::yes &&
                         !is_of_inner_run(processes, process))
      kill(pid, signal);
}

pid_t ProcessGroup::send(int signal, bool to_subgroups) const {
  // First: the signal may end the parent by which we know that it belongs to the command.
  const auto other = unstoppable(getpid(), signal == SIGKILL ? k_looks_before_kill : SIZE_MAX);
  deliver(signal, to_subgroups);
  return other && (signal == SIGKILL || !other->relayed) ? other->pid : 0;
}

void ProcessGroup::deliver(int signal, bool to_subgroups) const {
  if (scope_ == Scope::own_group) {
    const bool elsewhere = command_ > 0 && getpgid(command_) != group_;
    kill(-group_, signal);
    if (elsewhere) kill(command_, signal);
    if (!to_subgroups || subgroups_.empty()) return;
  }
  // Most are in its group, and a kill with a deadline should not wait until we have read /proc.
  if (scope_ == Scope::tree && signal == SIGKILL && command_ > 0) {
    kill(command_, signal);
    if (group_ == command_) kill(-group_, signal);
  }
  Processes processes;
  if (!processes.usable()) {
    if (command_ > 0) kill(command_, signal);
    return;
  }
  for (const pid_t pid : processes.pids()) {
    Process process;
    if (!may_belong(pid) || scope_of(pid) == Scope::own_group) continue;  // that group has got it
    if (examine(processes, scope_of(pid), pid, process) != Member::yes) continue;
    if (scope_ == Scope::tree && !to_subgroups && is_of_inner_run(processes, process)) continue;
    // sudo and su forward termination signals themselves.
    if (subgroups_.contains(getpgid(pid)) &&
        (!to_subgroups || (asks_to_end(signal) && is_relay(process.parent))))
      continue;
    if (signal != SIGCONT || process.stopped) kill(pid, signal);
  }
  if (std::find(processes.pids().begin(), processes.pids().end(), 1) == processes.pids().end())
    deliver_to_hidden(signal, to_subgroups);
}

// With hidepid, /proc leaves out even our own user's processes if they are set-ID or not dumpable. Their
// parents still list them.
void ProcessGroup::deliver_to_hidden(int signal, bool to_subgroups) const {
  std::vector<ProcessFacts> descendants = all_children(getpid());
  while (!descendants.empty()) {
    const ProcessFacts process = std::move(descendants.back());
    descendants.pop_back();
    const bool is_hidden = process.state == 0;
    if (is_hidden && may_belong(process.pid) && scope_of(process.pid) != Scope::own_group &&
        (to_subgroups || !subgroups_.contains(getpgid(process.pid))))
      kill(process.pid, signal);
    if (to_subgroups || process.name != k_guard_name)
      for (ProcessFacts& child : all_children(process.pid)) descendants.push_back(std::move(child));
  }
}

bool ProcessGroup::alive() const {
  // One reading of /proc is no proof: a member may be forked with a pid that we have passed already, and its
  // parent may die before we reach it.
  return any_alive() || any_alive() || unstoppable(getpid());
}

bool ProcessGroup::any_alive() const {
  const Children ours = children();
  if (ours == Children::none) return false;
  // Every descendant is our child, or is below one.
  if (ours == Children::living && scope_ == Scope::tree) return true;
  if (ours == Children::some_dead && is_only_child_and_dead(command_)) return false;
  Processes processes;
  if (!processes.usable()) {
    if (scope_ != Scope::own_group) return true;
    siginfo_t info{};
    while (waitid(P_PGID, static_cast<id_t>(group_), &info, WEXITED | WNOHANG) == 0 && info.si_pid != 0)
      info = {};
    return kill(-group_, 0) == 0;
  }
  for (const pid_t pid : processes.pids()) {
    Process process;
    if (may_belong(pid) && examine(processes, scope_of(pid), pid, process) != Member::no) return true;
    if (is_orphaned_guard(processes, pid)) return true;
  }
  return false;
}

}  // namespace klock
