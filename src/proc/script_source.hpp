// SPDX-License-Identifier: MIT
// Reads the commands that a shell runs. Blocks if the script is on a file system that hangs.
#pragma once

#include "proc/process_facts.hpp"

#include <string>
#include <vector>

namespace klock {

// The text of -c, or else of the script if that is a short regular file. Empty if there is no such text, or
// the process is not a living shell.
std::string commands_of(const ProcessFacts& shell);

// The part of each line of `text` that begins with `trap`, up to the next such word.
std::vector<std::string> traps_in(const std::string& text);

// Guesses from commands_of() whether the shell sets a trap for SIGTERM.
bool text_traps_term(const ProcessFacts& shell);

}  // namespace klock
