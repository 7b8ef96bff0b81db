// SPDX-License-Identifier: MIT
// Tells what kind of program a process runs, mostly by its name and command line, which everybody may read.
#pragma once

#include "proc/process_facts.hpp"

namespace klock {

bool is_shell(const ProcessFacts& process);

// Guesses whether the process is a shell that takes its commands from a person: it has the option -i, or it
// has neither a script nor a -c text, and its stdin is not a file or a pipe. A subshell never counts.
bool is_interactive_shell(const ProcessFacts& process);

// Whether the process ignores INT and QUIT, as does a command that a script has started with `&`. A shell
// with job control does not make its background jobs ignore them, so those are not recognised.
bool looks_like_background(const ProcessFacts& process);

// Whether the process is named "klock" or "flock", or has the same name as our own process. A "flock" may be
// a link to klock, or the real flock(1).
bool is_klock(const ProcessFacts& process);

// Whether the process has only one thread, and that thread sleeps until a child ends. False if /proc does not
// tell.
bool waits_for_a_child(const ProcessFacts& process);

// Whether `shell` sleeps until `child` has written all its output, as in `out=$(step)`. False if /proc does
// not tell.
bool captures_output_of(const ProcessFacts& shell, const ProcessFacts& child);

// Whether the process is named sudo, doas, su or runuser.
bool changes_user(const ProcessFacts& process);

// Whether the process has the name of a well-known program that ends together with the command that it runs
// or whose output it copies: timeout, sudo, xargs, tee and the like.
bool is_wrapper(const ProcessFacts& process);

// Guesses from the arguments whether this is `sh -c 'klock acquire NAME'`: the -c text has " acquire " and no
// `;`, `&&`, `& ` or newline. Does not check that the process is a shell.
bool only_acquires(const ProcessFacts& process);

// Whether the process has the name of a well-known init program, of a host or of a container.
bool is_init(const ProcessFacts& process);

bool is_ssh_server(const ProcessFacts& process);

}  // namespace klock
