// SPDX-License-Identifier: MIT
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// What the guard of a command calls itself (PR_SET_NAME), for whoever looks for it.
inline constexpr const char* k_guard_name = "lock-guard";
inline constexpr const char* k_keeper_name = "klock-keeper";  // likewise, of a script's hold

// The path of `file` in the directory that /proc has for this process.
std::string in_proc(pid_t pid, std::string_view file);

// This boot of this kernel; empty if /proc does not tell. It is asked once.
const std::string& boot_id();

// Whether /proc is that of our pid namespace. In another one our numbers mean other processes.
bool is_our_proc();

// The number of this process in /proc; 0: /proc does not show it. It differs from getpid() unless
// is_our_proc().
pid_t pid_in_proc();

// Whether the process is in our namespace of this `kind` ("pid", "mnt"). False if /proc does not tell.
bool shares_namespace(pid_t pid, const char* kind);

// Whether this is the pid namespace of the host, and not that of a container. False if /proc does not tell.
bool is_initial_pid_namespace();

// 0: there is no such process, or it cannot be known.
pid_t parent_of(pid_t pid);

// The processes that /proc shows.
std::vector<pid_t> all_processes();

// Finds the children of processes. Most kernels have a list for each thread; otherwise this reads every
// process, once.
class ProcessTree {
 public:
  ProcessTree();
  std::vector<pid_t> children_of(pid_t parent);

 private:
  std::map<pid_t, std::vector<pid_t>> by_parent_;
};

// Whether `matches` is true for any descriptor of the process, by the path of its link in /proc. False where
// we may not look.
bool any_descriptor(pid_t pid, const std::function<bool(const std::string& path)>& matches);

}  // namespace klock
