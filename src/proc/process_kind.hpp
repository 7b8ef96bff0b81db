// SPDX-License-Identifier: MIT
// Tells what kind of program a process runs, mostly by its name and command line, which everybody may read.
#pragma once

#include "proc/process_facts.hpp"

#include <functional>

namespace klock {

// How a shell was started.
struct ShellCall {
  std::string letters;  // its single-letter options, joined together
  std::string operand;  // its first operand: a script, or the text of -c

  bool has(char letter) const { return letters.find(letter) != std::string::npos; }
};

ShellCall call_of(const ProcessFacts& shell);

bool is_shell(const ProcessFacts& process);

// Guesses whether the process is a shell that takes its commands from a person: it has the option -i, or it
// has neither a script nor a -c text, and its stdin is a character device (such as a terminal) or cannot be
// inspected. A subshell never counts.
bool is_interactive_shell(const ProcessFacts& process);

// Whether the arguments are those of `sh -c 'klock acquire NAME'`: the -c text has " acquire " and no `;`,
// `&&`, `& ` or newline. Does not check that the process is a shell.
bool only_acquires(const ProcessFacts& process);

// Whether the process ignores INT and QUIT, as does a command that a script has started with `&`. A shell
// with job control does not make its background jobs ignore them, so those are not recognised.
bool looks_like_background(const ProcessFacts& process);
// Whether `shell` is known to have started `child` with `&`. If the shell itself was started that way, all
// its children ignore those signals, and the result is false.
bool is_background_job(const ProcessFacts& child, const ProcessFacts& shell);
// Whether `child` ignores SIGHUP, as under nohup(1), and so is meant to outlive `ancestor`. If the ancestor
// ignores SIGHUP too, that tells nothing, and the result is false.
bool is_under_nohup(const ProcessFacts& child, const ProcessFacts& ancestor);

// Whether the process is named "klock" or "flock", or has the same name as our own process. A "flock" may be
// a link to klock, or the real flock(1).
bool is_klock(const ProcessFacts& process);
// Guesses whether the process is a klock with that subcommand. Any of its arguments counts.
bool runs_subcommand(const ProcessFacts& process, std::string_view subcommand);
// False for a program or script that merely has the name of a guard or keeper.
bool is_guard(const ProcessFacts& process);
bool is_keeper(const ProcessFacts& process);

// Whether the process has chosen to catch TERM. Wrappers, and bash with a trap for EXIT, catch most signals,
// and do not count.
bool has_trap_for_term(const ProcessFacts& process);

// What a process sleeps on. It waits for a child if its only thread sleeps in wait(2) or, for a shell, in
// sigsuspend(2). The kernel does not tell while the process is still queued for a processor, even if it
// sleeps already.
enum class Wait : std::uint8_t { child, pipe, other, unknown };
Wait wait_of(const ProcessFacts& process);
inline bool waits_for_a_child(const ProcessFacts& process) {
  return wait_of(process) == Wait::child;
}

// Whether `child` is work of `parent` and no daemon, although it has a session of its own: `parent` is a
// wrapper or script(1), reads the child's output from a pipe, or is seen to wait for this child alone. A
// child that writes where its parent writes, or whose parent we may not inspect, counts too, unless the
// parent is a shell. The child of sudo and the like counts even after its parent has died.
bool stays_work_of(const ProcessFacts& parent, const ProcessFacts& child);
// Whether `child` has left the session of `parent`, and does not stay its work.
bool is_daemon_of(const ProcessFacts& parent, const ProcessFacts& child);

bool is_only_child(const ProcessFacts& parent, pid_t child);

// Whether `condition` is true, and the process has slept from before that test until after it. Several
// readings of /proc then describe one state of the process.
bool holds_while_asleep(const ProcessFacts& process, const std::function<bool()>& condition);

// Whether the process is named sudo, doas, su or runuser.
bool changes_user(const ProcessFacts& process);

// Whether the process has the name of a well-known program that ends together with the command that it runs
// or whose output it copies: timeout, sudo, xargs, tee and the like.
bool is_wrapper(const ProcessFacts& process);

// Whether the process has the name of a well-known init program, of a host or of a container.
bool is_init(const ProcessFacts& process);

bool is_ssh_server(const ProcessFacts& process);

}  // namespace klock
