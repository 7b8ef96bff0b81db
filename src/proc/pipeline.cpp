// SPDX-License-Identifier: MIT
#include "proc/pipeline.hpp"

#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "util/interrupt.hpp"

#include <unistd.h>

#include <algorithm>
#include <iterator>
#include <map>

namespace klock {
namespace {

constexpr Duration k_time_to_rest = std::chrono::milliseconds(500);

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

// Whether the `stream` of the shell's child is a file or the shell's own stream. A pipeline has pipes, or in
// ksh sockets. Returns nullopt if /proc does not tell.
std::optional<bool> is_unpiped(const ProcessFacts& shell, const ProcessFacts& child, const char* stream) {
  const std::string target = link_target(child.path(stream));
  if (target.empty()) return std::nullopt;
  return target.starts_with('/') || target == link_target(shell.path(stream));
}

bool has_later_command(const ProcessFacts& shell, const ProcessFacts& child) {
  // Process 1 has orphans among its children. Whoever reads the child's output may be waiting for its end.
  if (shell.pid == 1 || !is_shell(shell) || !is_unpiped(shell, child, "fd/1").value_or(false)) return false;
  for (const Instant limit = BootClock::now() + k_time_to_rest;;) {
    const std::string activity = activity_of(shell);
    const std::vector<ProcessFacts> children = child_processes(shell);
    auto later = std::ranges::find(children, child.pid, &ProcessFacts::pid);
    if (later == children.end()) return false;
    bool is_settled = !activity.empty();
    while (++later != children.end()) {
      // A new fork has yet to get its input.
      const bool is_ready = !later->only_forked || !activity_of(*later).empty();
      const auto is_apart = is_ready ? is_unpiped(shell, *later, "fd/0") : std::nullopt;
      if (is_apart == true && !is_background_job(*later, shell)) return true;
      is_settled &= is_apart.has_value();
    }
    if ((is_settled && activity == activity_of(shell)) || BootClock::now() >= limit) return false;
    sleep_until(BootClock::now() + std::chrono::milliseconds(2), {});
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

bool has_gone_on(const ProcessFacts& shell, const ProcessFacts& child) {
  if (has_later_command(shell, child)) return true;
  // This comes last, as a shell that is ending shows neither its children nor its streams.
  return facts_of(shell.pid).value_or(shell).is_exiting || has_ended(shell);
}

}  // namespace klock
