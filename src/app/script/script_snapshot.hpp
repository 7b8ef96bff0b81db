// SPDX-License-Identifier: MIT
// Takes snapshots of a script's shell and of the processes that it has started. step_rules.hpp decides from
// them.
#pragma once

#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"

#include <map>
#include <vector>

namespace klock {

// How the shell gets the output of a child.
enum class Reading : std::uint8_t {
  none,
  stream,  // as from `<(step)` or a coprocess: the shell may go on while the child runs
  whole    // as in `x=$(step)`: the shell waits for the end
};

// Of a process that /proc hides, only the pid, the parent, the group and the session are known.
struct Step : ProcessFacts {
  ino_t input = 0;            // the pipe that is its standard input, or 0
  ino_t output = 0;           // likewise
  ino_t errors = 0;           // likewise, but only for the shell
  bool has_no_input = false;  // it reads /dev/null
  Wait wait = Wait::other;  // `child` means that the snapshot has all the children that it may be waiting for
  Reading reading = Reading::none;
  bool is_earlier = false;  // a child of the shell from before the hold
  bool is_orphan = false;   // it no longer descends from the shell
  bool is_release = false;  // it runs `klock release`
};
using Steps = std::vector<Step>;

struct ScriptSnapshot {
  Instant taken{};
  Step shell;              // as last seen alive; its state is 'S' only if it has slept during the reading
  bool is_script = false;  // the process is a shell, and not an interactive one
  bool has_ended = false;  // the shell has ended, or is exiting
  // The living processes, without keepers. Parents come first, and siblings in the order of their birth. The
  // descendants of an earlier child, of a process under nohup(1) and of an inner run's guard are left out.
  Steps steps;
};

// Reads /proc, but only for the processes that have run since the last snapshot. Does not block. Only one
// thread may use the object.
class SnapshotReader {
 public:
  // Create it in the keeper, before `klock acquire` ends. The shell's present children count as earlier ones.
  explicit SnapshotReader(pid_t shell);

  // `known` are included if they live, even if they do not descend from the shell. With `has_ended`, the
  // shell's pid is not used, as it may belong to another process.
  ScriptSnapshot take(bool has_ended, const std::vector<ProcessFacts>& known);
  bool is_earlier(const ProcessFacts& process) const { return is_one_of(earlier_, process); }
  bool is_interactive() const { return is_interactive_; }
  // With --pid 1, the services and orphans below an init are no steps.
  bool is_for_init() const { return shell_.pid == 1 && is_init(shell_); }

 private:
  struct Entry {
    Step step;
    std::vector<pid_t> children;
    std::optional<Duration> used;  // the entry is valid while the process's processor time equals this
  };

  const Entry* read(pid_t pid, pid_t parent);
  void read_tree(ScriptSnapshot& snapshot);
  void set_shell(const Step& shell);

  const bool has_proc_ = is_our_proc();
  Step shell_;
  bool is_script_ = false;
  bool is_interactive_ = false;
  std::vector<ProcessFacts> earlier_;
  std::map<pid_t, Entry> entries_;
  std::map<pid_t, Entry> last_entries_;
};

}  // namespace klock
