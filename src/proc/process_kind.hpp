// SPDX-License-Identifier: MIT
#pragma once

#include "proc/process_facts.hpp"

namespace klock {

// What kind of program a process runs, judged by its name and its command line, which everybody may read.

bool is_shell(const ProcessFacts& process);

// A shell that takes its commands from a person.
bool is_interactive_shell(const ProcessFacts& process);

// A script starts `command &` with INT and QUIT ignored. With job control this tells nothing.
bool looks_like_background(const ProcessFacts& process);

// klock under its own name, under that of this process, or as a link named flock. The last may be flock(1).
bool is_klock(const ProcessFacts& process);

// Whether it sleeps until one of its children ends. False if /proc does not tell.
bool waits_for_a_child(const ProcessFacts& process);

// Whether `shell` sleeps until `child` has written all its output, as in `out=$(step)`. False if /proc does
// not tell.
bool captures_output_of(const ProcessFacts& shell, const ProcessFacts& child);

// sudo, su and their like.
bool changes_user(const ProcessFacts& process);

// It ends with the command that it runs or whose output it copies: timeout, sudo, xargs and the like.
bool is_wrapper(const ProcessFacts& process);

// `sh -c 'klock acquire NAME'`: a shell that has nothing else to do.
bool only_acquires(const ProcessFacts& process);

bool is_ssh_server(const ProcessFacts& process);

}  // namespace klock
