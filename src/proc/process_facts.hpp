// SPDX-License-Identifier: MIT
// Snapshots of processes from /proc, and walks to their ancestors and children.
#pragma once

#include "util/clock.hpp"

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

// How long a process gets to end by itself before it counts as a survivor.
inline constexpr Duration k_time_to_end = std::chrono::milliseconds(200);

// /proc rounds the start of a process down to a multiple of this time.
inline constexpr Duration k_clock_tick = std::chrono::milliseconds(10);

// What /proc tells everybody about a process. The data members are a snapshot; words() and is_hidden() read
// /proc again.
struct ProcessFacts {
  pid_t pid = 0;
  pid_t parent = 0;
  pid_t group = 0;
  pid_t session = 0;
  std::string name;  // the name of its program or script; at most 15 bytes
  char state = 0;    // as in ps(1), such as 'S' for sleeping; 0 if /proc hides the process
  std::int64_t threads = 0;
  bool only_forked = false;  // it has not called exec since its fork, like a subshell
  bool is_exiting = false;
  Instant started{};          // when the process started; see k_clock_tick
  std::uint64_t ignored = 0;  // the ignored signals: bit N - 1 stands for signal N, up to signal 31
  std::uint64_t caught = 0;   // likewise, the signals that have a handler
  int wait_status = 0;        // of a zombie; 0 if we may not inspect the process

  // A process whose main thread has ended looks like a zombie, but is alive while its other threads run.
  bool is_dead() const { return (state == 'Z' || state == 'X') && threads <= 1; }
  bool ignores(int signal) const { return signal < 32 && ((ignored >> (signal - 1)) & 1) != 0; }
  bool catches(int signal) const { return signal < 32 && ((caught >> (signal - 1)) & 1) != 0; }
  std::string path(std::string_view file) const;  // /proc/PID/FILE
  std::vector<std::string> words() const;         // its command line, without empty words
  bool is_hidden() const;                         // whether we may not see its descriptors and environment
};

// A process that /proc hides counts as gone. Its presence is unknown if /proc cannot be read, as at the limit
// of open files.
enum class Presence { there, gone, unknown };

// Takes a snapshot of process `pid`. Changes `facts` only if the process is there.
Presence read_facts(pid_t pid, ProcessFacts& facts);
// Likewise, but returns nullopt unless the process is there.
std::optional<ProcessFacts> facts_of(pid_t pid);

// The processor time that the process has used, or nullopt if the kernel does not tell. Opens no file.
std::optional<Duration> processor_time_of(pid_t pid);

// Our parent, its parent, and so on, as far as /proc shows them. Empty if /proc belongs to another pid
// namespace.
std::vector<ProcessFacts> ancestor_processes();
// Likewise for another process, whose parent is `parent`.
std::vector<ProcessFacts> ancestors_from(pid_t parent);
// Our ancestors that descend from `top`. Empty unless `top` is an ancestor too.
std::vector<ProcessFacts> ancestors_below(const ProcessFacts& top);

std::vector<ProcessFacts> child_processes(const ProcessFacts& parent);
// Like child_processes(), but includes the children that /proc hides (hidepid). Of a hidden child only the
// pid and the parent are known. Empty if /proc belongs to another pid namespace.
std::vector<ProcessFacts> all_children(pid_t parent);
// Applies all_children() to all generations. Parents come before their children.
std::vector<ProcessFacts> all_descendants(pid_t ancestor);

// Whether two snapshots are of the same process: the pid and the start time are equal. If /proc hid the
// process when either snapshot was taken, only the pids are compared.
bool is_same_process(const ProcessFacts& one, const ProcessFacts& other);
bool is_one_of(const std::vector<ProcessFacts>& processes, const ProcessFacts& process);

// Whether the process of this snapshot has ended by now; a zombie has ended. A process that /proc hides
// counts as alive while its pid exists, unless it is our own zombie.
bool has_ended(const ProcessFacts& process);

// Waits up to `time` for `processes` to end, as does a filter such as tee(1) that has just lost its input.
std::vector<ProcessFacts> those_that_live_on(std::vector<ProcessFacts> processes,
                                             Duration time = k_time_to_end);

// Waits until none of `processes` is running, but not beyond `limit`. A new process needs a moment to execute
// nohup(1) or setsid(1).
void await_rest(const std::vector<ProcessFacts>& processes, Instant limit);

}  // namespace klock
