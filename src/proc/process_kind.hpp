// SPDX-License-Identifier: MIT
// Tells what kind of program a process runs, mostly by its name and command line, which everybody may read.
#pragma once

#include "proc/process_facts.hpp"
#include "util/exit_status.hpp"

#include <functional>

namespace klock {

// How a shell was started.
struct ShellCall {
  std::string letters;  // its single-letter options, joined together
  std::string operand;  // its first operand: a script, or the text of -c

  bool has(char letter) const { return letters.find(letter) != std::string::npos; }
};

ShellCall call_of(const std::vector<std::string>& words);  // beginning with the program
ShellCall call_of(const ProcessFacts& shell);

bool is_shell(const ProcessFacts& process);
bool is_shell_program(std::string_view path);  // by its name

// Guesses whether the process is a shell that takes its commands from a person: it has the option -i, or it
// has neither a script nor a -c text, and its stdin is a character device (such as a terminal) or cannot be
// inspected. A subshell never counts.
bool is_interactive_shell(const ProcessFacts& process);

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

// Leaves out each klock, guard and keeper, and their descendants, as those have a hold of their own. The
// command of a klock stays in if `is_unrelated` is given, and is true for the pid of that klock.
std::vector<ProcessFacts> outside_inner_runs(std::vector<ProcessFacts> processes,
                                             bool (*is_unrelated)(pid_t) = nullptr);

// The wait status of timeout(1) after it has signalled its command.
inline constexpr int k_status_of_timeout = k_exit_max_hold << 8;

// Whether a process that has ended with `wait_status` may have been interrupted, although that status names
// no signal: it has failed, and had a handler for TERM, as after `trap 'exit 1' TERM`; or it has passed on
// k_status_of_timeout.
bool may_have_been_interrupted(const ProcessFacts& process, int wait_status);

// Whether the process, which may be a zombie, has chosen to catch TERM, so that even its success may be the
// end of a trap. Wrappers, and bash with a trap for EXIT, catch most signals, and do not count.
bool has_trap_for_term(const ProcessFacts& process);

// Whether the process is sleep(1), which a script leaves behind when it ends its own watchdog.
bool only_sleeps(const ProcessFacts& process);

// Whether the process has only one thread, and that thread sleeps in wait(2) or the like. For a shell,
// sigsuspend(2) counts too, as some shells wait for their children with it. False if /proc does not tell.
bool waits_for_a_child(const ProcessFacts& process);

// What is known of a process that has outlived its job.
struct LeftBehind {
  bool has_job_failed = false;
  bool is_detached = false;      // it has left the job's session, and does not write where the job wrote
  bool needs_detaching = false;  // nohup(1) proves nothing: the job has waited for it, or ignores SIGHUP too
};

// Whether `process` is meant to outlive the job that `starter` has run, rather than being unfinished work.
bool is_service(const ProcessFacts& process, const ProcessFacts& starter, const LeftBehind& left);

// Whether the process still works on the input of a pipe that nobody writes to any more, like the `upload` of
// `dump | tee >(upload)`. `starter` must not have put it into the background, and the pipe must not be the
// job's `own_input`.
bool is_unfinished_tail(const ProcessFacts& process, const ProcessFacts& starter, ino_t own_input);
// A logger or mailer at the end of a pipeline should finish without a warning.
inline constexpr Duration k_time_for_tail = std::chrono::seconds(2);

// Whether the process writes its errors to a pipe that nobody reads any more. Its starter has then given up
// on it.
bool has_lost_its_reader(const ProcessFacts& process);

// Waits up to `time` for the processes that `search` finds to end, and returns the rest without those that
// are `is_exempt`. The test gets fresh facts each time, as a young process may have yet to execute nohup(1)
// or setsid(1). When the last process has ended, the search is repeated, as that process may have a
// successor. A successor that is found after the time counts even if it has ended meanwhile.
std::vector<ProcessFacts> lasting_workers(const std::function<std::vector<ProcessFacts>()>& search,
                                          const std::function<bool(const ProcessFacts&)>& is_exempt,
                                          Duration time = k_time_to_end);

// Whether both have the same standard output and error, other than /dev/null. A daemon is given other streams
// than its starter has.
bool shares_output_with(const ProcessFacts& parent, const ProcessFacts& child);

// Whether `child` is work of `parent` and no daemon, although it has a session of its own: `parent` is a
// wrapper or script(1), reads the child's output from a pipe, or is seen to wait for this child alone. A
// child that writes where its parent writes, or whose parent we may not inspect, counts too, unless the
// parent is a shell. The child of sudo and the like counts even after its parent has died.
bool stays_work_of(const ProcessFacts& parent, const ProcessFacts& child);

bool is_only_child(const ProcessFacts& parent, pid_t child);

// Whether `condition` is true, and the process has slept from before that test until after it. Several
// readings of /proc then describe one state of the process.
bool holds_while_asleep(const ProcessFacts& process, const std::function<bool()>& condition);

// Returns the context switch counts of a sleeping process, or "" if it is not asleep. The counts stay the
// same as long as the process sleeps.
std::string activity_of(const ProcessFacts& process);

// Guesses whether `shell` waits for all the output of `child`, as in `out=$(step)`: the shell sleeps on some
// pipe, and has the pipe of the child's stdout open, but not as a standard descriptor. If the child's
// descriptors are hidden, any such pipe counts, except for a background job. False if /proc hides the shell.
bool captures_output_of(const ProcessFacts& shell, const ProcessFacts& child);

// Whether `shell` can send work to `child`, as to a coprocess: the shell has the pipe of the child's stdin
// open, but not as a standard descriptor.
bool feeds(const ProcessFacts& shell, const ProcessFacts& child);

// Whether the process is named sudo, doas, su or runuser.
bool changes_user(const ProcessFacts& process);

// Whether the process has the name of a well-known program that ends together with the command that it runs
// or whose output it copies: timeout, sudo, xargs, tee and the like.
bool is_wrapper(const ProcessFacts& process);

// Whether the process has the name of a well-known init program, of a host or of a container.
bool is_init(const ProcessFacts& process);

bool is_ssh_server(const ProcessFacts& process);

}  // namespace klock
