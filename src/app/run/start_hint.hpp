// SPDX-License-Identifier: MIT
// Messages and hints for the user about a command that could not be started.
#pragma once

#include <string>

namespace klock {

// Returns "cannot run PROGRAM: ...", with the text of the errno value `error`.
std::string describe_failed_start(const std::string& program, int error);
// The same for a store, without the program. A word that cannot be run may be any argument, such as a URL
// with a password that follows an empty variable.
inline std::string stored_text_of_failed_start(int error) {
  return describe_failed_start("the command", error);
}

// In the other functions of this header, `word` is the command's first word as typed, and the result is "" if
// there is no advice. They read files, so call them only after a failure, or for --dry-run.

// The hint for a program that find_program() has not found. For `klock each`, `word` may have an item in
// place of {}. A line with that word would do one item in place of all, so the hint offers no such line.
enum class Caller { run, each };
std::string missing_program_hint(const std::string& word, Caller caller = Caller::run);

// A further hint for a program that was not found, if the lock's `name` was probably not meant as a name:
// `name` is "flock", a number, or the name of a program.
std::string mistaken_name_hint(const std::string& name);

// The hint for an execve(2) that has failed with the errno value `error`.
std::string failed_exec_hint(const std::string& word, int error);

// The hint for a script whose #! line ends in CRLF.
std::string line_ending_hint(const std::string& word);

// The errno value with which execve(2) would fail because of the script's #! line, or 0.
int interpreter_error(const std::string& word);

}  // namespace klock
