// SPDX-License-Identifier: MIT
// Tells what kind of program a process runs, mostly by its name and command line, which everybody may read.
#pragma once

#include "proc/process_facts.hpp"

namespace klock {

bool is_shell(const ProcessFacts& process);

// A shell that takes its commands from a person.
bool is_interactive_shell(const ProcessFacts& process);

// Whether the process ignores INT and QUIT, which is how a script starts `command &`. A shell with job
// control does not do that, so its background jobs are not recognised.
bool looks_like_background(const ProcessFacts& process);

// Whether the process is named "klock", "flock", or like this process. A "flock" may be a link to klock, or
// the real flock(1).
bool is_klock(const ProcessFacts& process);

// Whether the process sleeps until one of its children ends. False if /proc does not tell.
bool waits_for_a_child(const ProcessFacts& process);

// Whether `shell` sleeps until `child` has written all its output, as in `out=$(step)`. False if /proc does
// not tell.
bool captures_output_of(const ProcessFacts& shell, const ProcessFacts& child);

// Whether the process is sudo, su or a similar program.
bool changes_user(const ProcessFacts& process);

// Whether the process ends together with the command that it runs or whose output it copies: timeout, sudo,
// xargs, tee and the like.
bool is_wrapper(const ProcessFacts& process);

// Whether the process is a shell that does nothing but acquire a lock, as in `sh -c 'klock acquire NAME'`.
bool only_acquires(const ProcessFacts& process);

// Whether the process has the name of a well-known init program, of a host or of a container.
bool is_init(const ProcessFacts& process);

bool is_ssh_server(const ProcessFacts& process);

}  // namespace klock
