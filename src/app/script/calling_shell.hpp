// SPDX-License-Identifier: MIT
#pragma once

#include "proc/process_handle.hpp"

namespace klock {

// The process that evaluates our output. A script's hold ends with it: see "Which shell owns a hold" in
// klock-nesting(7). Blocks like find_output_reader(). Errors: usage if there is none, or it cannot be seen
// from here; else system.
Result<ProcessHandle> calling_shell();

// Whether that process may only catch our text, print it for another shell, and end: a subshell, or a script
// that another shell reads from. Without /proc any process may.
bool may_pass_text_on(pid_t shell);

}  // namespace klock
