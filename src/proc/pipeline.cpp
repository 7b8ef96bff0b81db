// SPDX-License-Identifier: MIT
#include "proc/pipeline.hpp"

#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"

#include <unistd.h>

#include <algorithm>
#include <iterator>
#include <map>

namespace klock {
namespace {

// Adds the children of `shell` that have `pipe` as their descriptor `near`, and goes on with the pipes that
// those children have as `far`.
void follow_pipe(ino_t pipe, pid_t shell, const char* near, const char* far,
                 std::vector<ProcessFacts>& found) {
  if (pipe == 0) return;
  std::multimap<ino_t, pid_t> children;
  for (const pid_t child : ProcessTree().children_of(shell))
    if (const ino_t end = pipe_at(in_proc(child, near)); end != 0) children.emplace(end, child);
  while (const auto child = children.extract(pipe)) {
    if (auto facts = facts_of(child.mapped())) found.push_back(*std::move(facts));
    std::ranges::move(all_descendants(child.mapped()), std::back_inserter(found));
    pipe = pipe_at(in_proc(child.mapped(), far));
  }
}

}  // namespace

std::vector<ProcessFacts> pipeline_partners() {
  std::vector<ProcessFacts> found;
  ProcessFacts child = facts_of(getpid()).value_or(ProcessFacts{});
  for (const ProcessFacts& parent : ancestor_processes()) {
    if (is_shell(parent)) {
      // The shell itself may be the last command of a pipeline, as in zsh or with `done < <(producer)`.
      const ino_t input = pipe_at(child.path("fd/0"));
      const ino_t shells = is_background_job(child, parent) ? 0 : pipe_at(parent.path("fd/0"));
      follow_pipe(input, parent.pid, "fd/1", "fd/0", found);
      if (shells != input) follow_pipe(shells, parent.pid, "fd/1", "fd/0", found);
      if (const ino_t output = pipe_at(child.path("fd/1")); output != pipe_at(parent.path("fd/1")))
        follow_pipe(output, parent.pid, "fd/0", "fd/1", found);
    }
    child = parent;
  }
  return found;
}

}  // namespace klock
