// SPDX-License-Identifier: MIT
// Finds the program of a command before the lock is taken, so that a mistyped command fails without waiting.
#pragma once

#include <string>
#include <variant>

namespace klock {

struct ProgramMissing {
  int error;
};  // errno: ENOENT (status 127), EACCES and others (status 126)

// Looks `name` up as execvp(3) would: as a path if it has a slash, and otherwise in $PATH. Returns the path
// to execute.
std::variant<std::string, ProgramMissing> find_program(const std::string& name);

}  // namespace klock
