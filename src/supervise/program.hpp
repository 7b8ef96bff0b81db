// SPDX-License-Identifier: MIT
// Finds the program of a command before the lock is taken, so that a mistyped command fails without waiting.
#pragma once

#include <string>
#include <variant>

namespace klock {

// `error` is the errno of the failed lookup. ENOENT leads to exit status 127, and any other to 126.
struct ProgramMissing {
  int error;
};

// Looks `name` up as execvp(3) would: as a path if it has a slash, and otherwise in $PATH. Returns the path
// to execute.
std::variant<std::string, ProgramMissing> find_program(const std::string& name);

}  // namespace klock
