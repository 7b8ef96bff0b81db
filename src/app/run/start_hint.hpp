// SPDX-License-Identifier: MIT
#pragma once

#include <string>

namespace klock {

// What to do about a command that could not be started. `word` is its first word, as typed. These read
// files, so call them only after a failure. "": there is no advice.

// After find_program() has failed.
std::string missing_program_hint(const std::string& word);

// Likewise, if the lock's `name` looks like a part of the command.
std::string mistaken_name_hint(const std::string& name);

// After execve(2) has failed with the errno `error`.
std::string failed_exec_hint(const std::string& word, int error);

// If it is a script whose #! line ends in CRLF.
std::string line_ending_hint(const std::string& word);

}  // namespace klock
