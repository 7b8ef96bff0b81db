// SPDX-License-Identifier: MIT
#include "app/script/calling_shell.hpp"

#include "app/script/stdout_consumer.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>

namespace klock {
namespace {

Unexpected<Error> no_calling_shell(const std::string& why) {
  return failure(ErrorKind::usage, why + ", so klock cannot tell which process the lock is for",
                 "name the shell with --pid $$, or take a lease with --no-keeper");
}

Unexpected<Error> called_over_ssh() {
  return no_calling_shell("the output goes to another host over ssh");
}

bool is_script(const ProcessFacts& process) {
  return is_shell(process) && !process.only_forked && !only_acquires(process);
}

// Returns the hold's owner, given the ancestor that reads our output. If the reader is not a shell, a script
// between it and us is preferred: the program only collects the script's output, and may live much longer
// than the script.
const ProcessFacts& caller_below(const std::vector<ProcessFacts>& ancestors, const ProcessFacts& reader) {
  if (is_shell(reader) || is_ssh_server(reader)) return reader;
  return *std::find_if(ancestors.begin(), ancestors.end(),
                       [&](const auto& one) { return &one == &reader || is_script(one); });
}

// Finds the caller if our output goes into a pipe that none of our ancestors is seen to read.
Result<ProcessFacts> caller_without_reader(const std::vector<ProcessFacts>& ancestors) {
  const auto hidden = std::find_if(ancestors.begin(), ancestors.end(),
                                   [](const auto& one) { return one.is_hidden() && !is_wrapper(one); });
  // If /proc hides our parent, we assume that it has started us directly as another user, as with setpriv.
  // Then the parent is the caller, unless it is only a subshell.
  if (hidden == ancestors.begin() && !(is_shell(*hidden) && hidden->only_forked)) return *hidden;
  // `./script | tee log`, or a script under cron: the pipe was not made for us, but for the script.
  const auto script = std::find_if(ancestors.begin(), hidden, is_script);
  const bool inherited = script != hidden && shares_our_output(*script);
  const auto maker = std::find_if(
      ancestors.begin(), hidden, [](const auto& one) { return !is_wrapper(one) && !shares_our_output(one); });
  if (maker == hidden && hidden != ancestors.end()) {
    if (is_ssh_server(*hidden)) return called_over_ssh();
    if (is_shell(*hidden)) return no_calling_shell("the output goes to a process of another user");
  }
  if (inherited) return *script;
  return no_calling_shell("none of the processes that called klock reads its output");
}

// Whether `shell` is the subshell that bash makes for `error=$(klock acquire NAME 2>&1 >/dev/null)`. It ends
// with us, and our output, which would reveal that, is dropped.
bool only_catches_our_messages(const ProcessFacts& shell) {
  const ino_t ours = pipe_at("/proc/self/fd/2");
  return shell.only_forked && ours != 0 && ours == pipe_at(shell.path("fd/1")) &&
         ours != pipe_at(shell.path("fd/2"));
}

Result<ProcessFacts> find_caller(const std::vector<ProcessFacts>& ancestors) {
  const OutputReader reader = find_output_reader(ancestors);
  if (reader.ancestor) return caller_below(ancestors, *reader.ancestor);
  if (reader.is_piped) return caller_without_reader(ancestors);
  const auto caller = std::ranges::find_if_not(
      ancestors, [](const auto& one) { return is_wrapper(one) || only_catches_our_messages(one); });
  if (caller == ancestors.end()) return no_calling_shell("the calling process cannot be seen from here");
  return *caller;
}

// Guesses whether `caller` is not our real caller, but has adopted us as an orphan, as init and a user's
// systemd do. It must not own the hold, because a stop would hit it and its services. A program that is pid 1
// of a container may really call us, but then we are in its session.
bool has_adopted_us(const ProcessFacts& caller) {
  if (is_shell(caller) || (caller.pid != 1 && caller.name != "systemd")) return false;
  return getsid(caller.pid) != getsid(0) || is_init(caller);
}

}  // namespace

Result<ProcessHandle> calling_shell() {
  const pid_t parent = getppid();
  if (parent == 0) return no_calling_shell("the calling process cannot be seen from here");
  const std::vector<ProcessFacts> ancestors = ancestor_processes();
  if (ancestors.empty()) return ProcessHandle::open(parent);  // without /proc nothing more is known
  KLOCK_TRY(caller, find_caller(ancestors));
  if (is_ssh_server(caller)) return called_over_ssh();
  if (has_adopted_us(caller)) return no_calling_shell("the calling process has ended");
  auto shell = ProcessHandle::open(caller.pid);
  // Check that the pid was not reused before we opened it.
  const auto now = facts_of(caller.pid);
  if (shell && now && now->started != caller.started)
    return no_calling_shell("the calling process has ended");
  return shell;
}

}  // namespace klock
