// SPDX-License-Identifier: MIT
#include "app/script/script_snapshot.hpp"

#include "proc/procfs.hpp"
#include "util/files/base_name.hpp"
#include "util/small_file.hpp"
#include "util/text/number.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <set>
#include <utility>

namespace klock {
namespace {

// A command substitution takes a low descriptor. bash counts those of a coprocess down from 63.
constexpr int k_lowest_coprocess_descriptor = 48;

struct ShellPipes {
  std::set<ino_t> written;
  std::set<ino_t> read;
  std::set<ino_t> of_substitutions;  // those of `read` that the shell has made for its own use
};

// The pipes of `<(step)` and of mkfifo(1) are opened by name, which sets O_LARGEFILE. pipe(2) does not.
ShellPipes pipes_of(const Step& shell) {
  ShellPipes pipes;
  any_descriptor(shell.pid, [&](const std::string& path) {
    const ino_t pipe = pipe_at(path);
    const int fd = leading_number<int>(base_name(path));
    if (pipe == 0 || pipe == shell.input || fd <= STDERR_FILENO) return false;
    const auto flags = open_flags_in(read_small_file(shell.path("fdinfo/" + std::to_string(fd)), 256));
    if (!flags) return false;
    ((*flags & O_ACCMODE) == O_WRONLY ? pipes.written : pipes.read).insert(pipe);
    if ((*flags & ~(O_CLOEXEC | O_NONBLOCK)) == O_RDONLY && fd < k_lowest_coprocess_descriptor)
      pipes.of_substitutions.insert(pipe);
    return false;
  });
  return pipes;
}

Reading reading_of(const Step& step, const Step& shell, const ShellPipes& pipes) {
  if (step.output != 0 && step.output == shell.input) return Reading::stream;
  // The descriptors of a step such as sudo cannot be seen.
  if (!pipes.of_substitutions.empty() && !looks_like_background(step) && step.is_hidden())
    return Reading::whole;
  if (!pipes.read.contains(step.output)) return Reading::none;
  const bool is_coprocess = is_background_job(step, shell) || pipes.written.contains(step.input);
  return pipes.of_substitutions.contains(step.output) && !is_coprocess ? Reading::whole : Reading::stream;
}

void read_streams(Step& step) {
  struct stat input {};
  if (stat(step.path("fd/0").c_str(), &input) != 0) input = {};
  step.input = S_ISFIFO(input.st_mode) ? input.st_ino : 0;
  step.has_no_input = S_ISCHR(input.st_mode) && input.st_rdev == makedev(1, 3);
  step.output = pipe_at(step.path("fd/1"));
}

// Some sandboxes count processor time in clock ticks, and so miss a short run.
bool is_exact(const std::optional<Duration>& used) {
  return used && *used % std::chrono::milliseconds(1) != Duration::zero();
}

}  // namespace

SnapshotReader::SnapshotReader(pid_t shell) : earlier_(all_children(shell)) {
  set_shell({facts_of(shell).value_or(
      ProcessFacts{.pid = shell, .group = getpgid(shell), .session = getsid(shell), .name = {}})});
  // A script or subshell that acquires on behalf of the shell above it, as in `main | tee log`, does the
  // work.
  const std::vector<ProcessFacts> callers = ancestors_below(shell_);
  std::erase_if(earlier_,
                [&](const ProcessFacts& child) { return is_one_of(callers, child) && !is_klock(child); });
}

// Only an exec changes the program, and it changes the name too.
void SnapshotReader::set_shell(const Step& shell) {
  if (std::exchange(shell_, shell).name == shell.name) return;
  is_interactive_ = is_interactive_shell(shell);
  is_script_ = !is_interactive_ && is_shell(shell);
}

// Returns nullptr if the process has ended. The readings describe one state of the process if it is asleep
// after them, and has used no processor time since before them.
const SnapshotReader::Entry* SnapshotReader::read(pid_t pid, pid_t parent) {
  const std::optional<Duration> used = processor_time_of(pid);
  if (auto last = last_entries_.extract(pid);
      last && is_exact(used) && last.mapped().used == used && last.mapped().step.parent == parent)
    return &entries_.insert(std::move(last)).position->second;
  Entry entry{.step = {{.pid = pid, .parent = parent, .name = {}, .threads = 1}},
              .children = ProcessTree().children_of(pid),
              .used = {}};
  Step& step = entry.step;
  read_streams(step);
  if (pid == shell_.pid) step.errors = pipe_at(step.path("fd/2"));
  if (!entry.children.empty() || pid == shell_.pid) step.wait = wait_of(step);
  if (read_facts(pid, step) != Presence::there) {
    if (has_ended(step)) return nullptr;
    step.group = getpgid(pid);
    step.session = getsid(pid);
  }
  if (step.is_dead()) return nullptr;
  if (step.state == 'S' && (step.wait == Wait::unknown || processor_time_of(pid) != used)) step.state = 'R';
  if (step.state == 'S' && step.threads == 1)
    entry.used = used;
  else if (step.wait == Wait::child)
    step.wait = Wait::other;
  step.is_earlier = is_earlier(step);
  step.is_release = runs_subcommand(step, "release");
  return &(entries_[pid] = std::move(entry));
}

void SnapshotReader::read_tree(ScriptSnapshot& snapshot) {
  // Returns what the process waits for. The end of a child is about to wake its parent.
  const auto add_children_of = [&](pid_t parent) {
    const Entry& entry = entries_.at(parent);
    Wait wait = entry.step.wait;
    for (const pid_t pid : entry.children) {
      const Entry* child = entries_.contains(pid) ? nullptr : read(pid, parent);
      if (child == nullptr && wait == Wait::child) wait = Wait::other;
      if (child != nullptr && !is_keeper(child->step)) snapshot.steps.push_back(child->step);
    }
    return wait;
  };
  shell_.wait = add_children_of(shell_.pid);
  for (std::size_t i = 0; i < snapshot.steps.size(); ++i) {  // NOLINT(modernize-loop-convert): the list grows
    const Step& step = snapshot.steps[i];
    const bool is_left_out = step.is_earlier || is_under_nohup(step, shell_) || is_guard(step);
    const Wait wait = is_left_out ? Wait::other : add_children_of(step.pid);
    snapshot.steps[i].wait = wait;
  }
}

ScriptSnapshot SnapshotReader::take(bool has_ended, const std::vector<ProcessFacts>& known) {
  ScriptSnapshot snapshot{.taken = BootClock::now(), .shell = shell_, .has_ended = has_ended, .steps = {}};
  if (!has_proc_ || is_for_init()) return snapshot;
  last_entries_ = std::exchange(entries_, {});
  const Entry* shell = has_ended ? nullptr : read(shell_.pid, shell_.parent);
  // A dying shell loses its descriptors and children before it counts as ended.
  snapshot.has_ended = shell == nullptr || shell->step.is_exiting;
  if (!snapshot.has_ended) {
    set_shell(shell->step);
    read_tree(snapshot);
  }
  for (const ProcessFacts& one : known) {
    if (entries_.contains(one.pid) || one.pid == shell_.pid || (getsid(one.pid) < 0 && errno == ESRCH))
      continue;
    if (const Entry* orphan = read(one.pid, 0);
        orphan != nullptr && is_same_process(one, orphan->step) && !is_keeper(orphan->step))
      snapshot.steps.emplace_back(orphan->step).is_orphan = true;
  }
  snapshot.shell = shell_;
  snapshot.is_script = is_script_;
  if (snapshot.has_ended || snapshot.steps.empty()) return snapshot;
  const ShellPipes pipes = shell_.wait == Wait::pipe ? pipes_of(shell_) : ShellPipes();
  for (Step& step : snapshot.steps)
    if (step.parent == shell_.pid || step.is_orphan) step.reading = reading_of(step, shell_, pipes);
  // The shell may have woken up and closed its pipes meanwhile.
  if (shell_.wait == Wait::pipe && processor_time_of(shell_.pid) != entries_.at(shell_.pid).used)
    snapshot.shell.state = 'R';
  return snapshot;
}

}  // namespace klock
