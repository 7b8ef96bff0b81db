// SPDX-License-Identifier: MIT
#include "app/script/stdout_consumer.hpp"

#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "util/backoff.hpp"
#include "util/files/same_inode.hpp"
#include "util/interrupt.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

using Ancestors = std::vector<ProcessFacts>;
using OpenFile = struct stat;  // all zero if the file could not be examined

constexpr Duration k_pipeline_time = std::chrono::seconds(5);
constexpr int k_longest_pipeline = 32;  // limits the search, as named pipes can form a circle
constexpr char k_our_output[] = "/proc/self/fd/1";

OpenFile file_behind(const std::string& link) {
  OpenFile file{};
  return stat(link.c_str(), &file) == 0 ? file : OpenFile{};
}

bool leads_to(const std::string& link, const OpenFile& file) {
  return is_same_inode(file, file_behind(link));
}

bool reads(const ProcessFacts& process, const OpenFile& file) {
  return any_descriptor(process.pid, [&](const std::string& path) {
    struct stat link {};
    // The permissions of the link tell how the descriptor was opened.
    return lstat(path.c_str(), &link) == 0 && S_ISLNK(link.st_mode) && (link.st_mode & S_IRUSR) != 0 &&
           leads_to(path, file);
  });
}

// Returns the outermost ancestor that has `file` open for reading, or nullptr. Inner ones do not count,
// because mksh and ksh leave the reading end open inside `$(...)`.
const ProcessFacts* reading_ancestor(const Ancestors& ancestors, const OpenFile& file) {
  const auto found =
      std::find_if(ancestors.rbegin(), ancestors.rend(), [&](const auto& one) { return reads(one, file); });
  return found == ancestors.rend() ? nullptr : &*found;
}

// Returns the next command of the pipeline: a child of an ancestor shell that reads `pipe`. A shell that is
// process 1 may have adopted many keepers, which read no pipe. The search ends with `reader`, the ancestor
// that has the reading end, if there is one: the shells above it may have hundreds of unrelated children.
std::optional<ProcessFacts> reading_neighbour(const Ancestors& ancestors, const ProcessFacts* reader,
                                              const OpenFile& pipe) {
  pid_t ours = getpid();
  for (const ProcessFacts& ancestor : ancestors) {
    if (is_shell(ancestor))
      for (const ProcessFacts& child : child_processes(ancestor))
        if (child.pid != ours && child.name != k_keeper_name && reads(child, pipe)) return child;
    if (&ancestor == reader) break;
    ours = ancestor.pid;
  }
  return std::nullopt;
}

bool is_at_rest(pid_t pid) {
  const auto now = facts_of(pid);
  return !now || now->state == 'S';
}

// Whether `process` is a shell, or might be one: a process with an empty command line is in the middle of an
// exec.
bool may_build_pipelines(const ProcessFacts& process) {
  return is_shell(process) || process.words().empty();
}

// Guesses whether `shell` is a subshell that has passed the pipe to `neighbour` and is about to close its own
// copy. zsh keeps the reading end until the whole pipeline is started, and sleeps after each command, so such
// a subshell would otherwise be mistaken for the reader.
bool has_handed_on(const ProcessFacts& shell, const ProcessFacts& neighbour, const OpenFile& pipe) {
  return shell.only_forked && leads_to(neighbour.path("fd/0"), pipe) && !leads_to(shell.path("fd/0"), pipe);
}

struct PipeEnd {
  const ProcessFacts* ancestor = nullptr;
  std::optional<ProcessFacts> neighbour = {};
};

// Searches for the reader of `pipe`. A shell that builds a pipeline has the reading end until it has started
// the next command (the neighbour), and the neighbour gets its own output a moment later. So their
// descriptors count only once both are asleep. The neighbour is checked first, because zsh also sleeps while
// the neighbour starts.
PipeEnd search_pipeline(const Ancestors& ancestors, const OpenFile& pipe, Instant limit) {
  for (Backoff pauses(std::chrono::milliseconds(1), std::chrono::milliseconds(20));;) {
    const ProcessFacts* const ancestor = reading_ancestor(ancestors, pipe);
    if (ancestor && !may_build_pipelines(*ancestor)) return {ancestor};
    const bool rested = !ancestor || is_at_rest(ancestor->pid);
    auto neighbour = reading_neighbour(ancestors, ancestor, pipe);
    const bool will_close = ancestor && neighbour && has_handed_on(*ancestor, *neighbour, pipe);
    const bool built = rested && !will_close && (!neighbour || is_at_rest(neighbour->pid)) &&
                       (!ancestor || (is_at_rest(ancestor->pid) && reads(*ancestor, pipe)));
    if (built || BootClock::now() >= limit) return {ancestor, std::move(neighbour)};
    sleep_until(BootClock::now() + pauses.next(), {});
  }
}

// Finds the reader of `pipe`. We read a process's descriptors one by one, so a search misses a reader that
// moves the pipe to another descriptor just then. Each command of a pipeline makes that move once, when it
// starts. So we search again if the result rests on having seen no neighbour.
PipeEnd end_of_pipe(const Ancestors& ancestors, const OpenFile& pipe, Instant limit) {
  PipeEnd end = search_pipeline(ancestors, pipe, limit);
  if (end.neighbour || (end.ancestor && !end.ancestor->only_forked)) return end;
  return search_pipeline(ancestors, pipe, limit);
}

// Returns the ancestor shell that reads `file`, if that is a regular file without a name; otherwise nullptr.
// ksh93 collects the output of `$(...)` in such a file.
const ProcessFacts* collecting_shell(const Ancestors& ancestors, const OpenFile& file) {
  if (!S_ISREG(file.st_mode) || file.st_nlink != 0) return nullptr;
  const ProcessFacts* const reader = reading_ancestor(ancestors, file);
  return reader && is_shell(*reader) ? reader : nullptr;
}

// Finds the reader if our output is a socket: Node.js reads from a socket pair, and ksh93 builds pipelines
// from them. The kernel tells which process has made the pair.
const ProcessFacts* socket_reader(const Ancestors& ancestors) {
  ucred maker{};
  socklen_t size = sizeof maker;
  if (getsockopt(STDOUT_FILENO, SOL_SOCKET, SO_PEERCRED, &maker, &size) != 0) return nullptr;
  for (const ProcessFacts& ancestor : ancestors)
    if (ancestor.pid == maker.pid && ancestor.name != "systemd")  // systemd's socket leads to the journal
      return is_shell(ancestor) ? collecting_shell(ancestors, file_behind(ancestor.path("fd/1"))) : &ancestor;
  return nullptr;
}

// Returns the file where the search for the reader begins: our own output. If that is a terminal and wrappers
// have called us, returns the output of the outermost wrapper, because sudo and su may give us a terminal of
// their own and copy from it.
OpenFile first_output(const Ancestors& ancestors) {
  std::string link = k_our_output;
  if (isatty(STDOUT_FILENO) != 0)
    for (auto at = ancestors.begin(); at != ancestors.end() && (is_wrapper(*at) || only_acquires(*at)); ++at)
      if (is_wrapper(*at)) link = at->path("fd/1");
  return file_behind(link);
}

}  // namespace

OutputReader find_output_reader(const Ancestors& ancestors) {
  pollfd broken{STDOUT_FILENO, 0, 0};
  if (poll(&broken, 1, 0) > 0) return {};
  OpenFile output = first_output(ancestors);
  if (S_ISSOCK(output.st_mode)) return {socket_reader(ancestors)};
  const Instant limit = BootClock::now() + k_pipeline_time;
  bool is_piped = false;
  for (int step = 0; step < k_longest_pipeline && S_ISFIFO(output.st_mode); ++step) {
    const PipeEnd end = end_of_pipe(ancestors, output, limit);
    // Read the ancestor's facts again: in `$(cat <(klock acquire NAME))` the subshell may have become cat
    // meanwhile.
    if (end.ancestor && is_wrapper(facts_of(end.ancestor->pid).value_or(*end.ancestor))) {
      output = file_behind(end.ancestor->path("fd/1"));
      continue;
    }
    if (end.ancestor || !end.neighbour) return {end.ancestor, true};
    is_piped = true;
    output = file_behind(end.neighbour->path("fd/1"));
  }
  return {collecting_shell(ancestors, output), is_piped};
}

bool shares_our_output(const ProcessFacts& process) {
  return leads_to(process.path("fd/1"), file_behind(k_our_output));
}

}  // namespace klock
