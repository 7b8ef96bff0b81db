// SPDX-License-Identifier: MIT
#include "supervise/signal_permission.hpp"

#include "proc/process_facts.hpp"
#include "proc/process_handle.hpp"
#include "proc/procfs.hpp"
#include "util/fd.hpp"
#include "util/interrupt.hpp"
#include "util/small_file.hpp"

#include <linux/capability.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdlib>
#include <vector>

namespace klock {
namespace {

constexpr int k_most_passes = 8;  // limits a search, as a command may make orphans without end

std::string proc_path(pid_t pid) {
  return "/proc/" + std::to_string(pid);
}

// Whether our user namespace maps this user id. Also true if the map cannot be read.
bool is_mapped(uid_t user) {
  const std::vector<UserRange> map = mapped_users();
  for (const UserRange& range : map)
    if (user >= range.inner && user - range.inner < range.count) return true;
  return map.empty();
}

bool refuses_signals(pid_t pid) {
  return kill(pid, 0) != 0 && errno == EPERM;
}

// Whether the process has ended. A zombie counts as ended, although it still refuses signals. A pidfd shows
// this even where /proc hides the process, and so does waitid(2) for our own child.
bool has_died(pid_t pid) {
  const Fd process = open_pidfd(pid);
  if (process) return wait_ready(process.get(), POLLIN, BootClock::now(), {}) == Ready::descriptor;
  siginfo_t child{};
  if (waitid(P_PID, static_cast<id_t>(pid), &child, WEXITED | WNOHANG | WNOWAIT) == 0)
    return child.si_pid != 0;
  return has_ended({.pid = pid, .name = {}});
}

// Whether /proc does not show the process: the mount option hidepid hides it, or it is gone.
bool is_hidden(pid_t pid) {
  return parent_of(pid) == 0;
}

bool can_relay(pid_t pid) {
  struct stat info {};
  return stat(proc_path(pid).c_str(), &info) == 0 && info.st_uid != geteuid() && !refuses_signals(pid);
}

struct Descendant {
  pid_t pid;
  bool below_member;
  bool below_relay;
};

}  // namespace

bool may_signal_all() {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> sets{};
  return syscall(SYS_capget, &header, sets.data()) == 0 && (sets[0].effective & (1U << CAP_KILL)) != 0;
}

bool runs_as_other_user(const std::string& path) {
  struct stat file {};
  if (stat(path.c_str(), &file) != 0 || (file.st_mode & S_ISUID) == 0) return false;
  if (file.st_uid == getuid() || file.st_uid == geteuid() || may_signal_all()) return false;
  struct statvfs mount {};
  if (statvfs(path.c_str(), &mount) == 0 && (mount.f_flag & ST_NOSUID) != 0) return false;
  return prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) != 1 && is_mapped(file.st_uid) &&
         read_small_file(path, 2) != "#!";
}

std::optional<Unstoppable> UnstoppableSearch::find(pid_t root, const IsMember& is_member, std::size_t most) {
  // The right to signal all processes is not the right to see them.
  if (!is_our_proc()) return std::nullopt;
  ProcessTree tree;
  std::optional<Unstoppable> found;
  std::set<pid_t> roots_children;
  std::vector<Descendant> queue;
  std::size_t next = 0;
  // A process whose parent dies during the search becomes a child of `root`, so each pass reads the children
  // of `root` again.
  for (int pass = 0; pass < k_most_passes; ++pass) {
    for (const pid_t pid : tree.children_of(root))
      if (roots_children.insert(pid).second) queue.push_back({pid, false, false});
    if (next == queue.size()) break;
    for (; next < queue.size() && next < most; ++next) {
      const auto [pid, below_member, below_relay] = queue[next];
      const pid_t group = getpgid(pid);
      const bool belongs = below_member || is_member(pid) || groups_.contains(group);
      // The origin of a hidden process cannot be known, so it is taken to belong to the command.
      if (refuses_signals(pid) && (belongs || is_hidden(pid)) && !has_died(pid)) {
        groups_.insert({group, pid});  // also `pid`, as the process may be about to lead a new group
        if (!found || found->pid == 0 || (found->relayed && !below_relay))
          found = Unstoppable{pid, below_relay};
      } else if (!found && is_member(pid) && is_hidden(pid) && !has_died(pid)) {
        found = Unstoppable{0, true};
      }
      const bool relays = below_relay || can_relay(pid);
      for (const pid_t child : tree.children_of(pid)) queue.push_back({child, belongs, relays});
    }
  }
  return found;
}

}  // namespace klock
