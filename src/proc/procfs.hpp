// SPDX-License-Identifier: MIT
// Basic queries of /proc: processes, their children and descriptors, and namespaces.
#pragma once

#include <sys/types.h>

#include <csignal>
#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// The process names (PR_SET_NAME) by which others recognise the guard of a command and the keeper of a
// script's hold.
inline constexpr const char* k_guard_name = "lock-guard";
inline constexpr const char* k_keeper_name = "klock-keeper";
// A guard ignores this signal once its command has ended and it is about to exit. /proc shows that to all
// users.
inline constexpr int k_guard_done_signal = SIGURG;

// Returns "/proc/PID/FILE" for the given `pid` and `file`.
std::string in_proc(pid_t pid, std::string_view file);

// What a link of /proc, such as that of a descriptor, shows; empty on failure. Does not touch the target.
std::string link_target(const std::string& link);

// The kernel's id for the current boot; empty if /proc does not tell. It is read only once.
const std::string& boot_id();

// Whether /proc belongs to our pid namespace. If it does not, /proc/PID is not the process that we know by
// that pid. Also false if a sandbox denies the files of /proc.
bool is_our_proc();

// The pid under which /proc shows this process, or 0 if /proc does not show it. It differs from getpid()
// unless is_our_proc().
pid_t pid_in_proc();

// Whether the process is in our namespace of this `kind` ("pid", "mnt"). False if /proc does not tell.
bool shares_namespace(pid_t pid, const char* kind);

// Whether this is the pid namespace of the host, and not that of a container. False if /proc does not tell.
bool is_initial_pid_namespace();

// A run of user ids of our user namespace, and the id of its first one in the namespace above.
struct UserRange {
  uid_t inner;
  uid_t outer;
  uid_t count;
};
// Empty if /proc does not tell.
std::vector<UserRange> mapped_users();

// Returns the pid of the parent, or 0 if there is no such process or /proc does not show its parent.
pid_t parent_of(pid_t pid);

// The processes that /proc shows.
std::vector<pid_t> all_processes();

// Finds the children of processes. Most kernels list the children of each thread in /proc. On other kernels
// the constructor reads the parent of every process, once.
class ProcessTree {
 public:
  ProcessTree();
  std::vector<pid_t> children_of(pid_t parent);

 private:
  std::map<pid_t, std::vector<pid_t>> by_parent_;
};

// Returns `pid`, or the id of another thread if the process's main thread has ended. /proc then shows the
// descriptors only under that id, and kill(2) accepts it too.
pid_t living_thread_of(pid_t pid);

// Calls `matches` with the path of each entry of /proc/PID/fd, "." and ".." included, and returns true at the
// first match. False if nothing matches, or if we may not inspect the process. A file that the process moves
// to another descriptor during the call can be missed.
bool any_descriptor(pid_t pid, const std::function<bool(const std::string& path)>& matches);

// The flags of open(2) in the text of /proc/PID/fdinfo/FD.
std::optional<long> open_flags_in(const std::string& info);

// Whether process `pid` is in the same control groups as we are, or /proc does not tell.
bool may_share_cgroup(pid_t pid);

// The inode of the pipe that `path` leads to, such as /proc/PID/fd/1; 0 if it leads to no pipe.
ino_t pipe_at(const std::string& path);

}  // namespace klock
