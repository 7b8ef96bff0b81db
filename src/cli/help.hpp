// SPDX-License-Identifier: MIT
// Formats --help from the tables of subcommands and options.
#pragma once

#include "cli/subcommands.hpp"

#include <string>

namespace klock {

// What `--help` prints, in at most 80 columns: the usage line, the summary, examples, the subcommand's own
// options under their headings, the names of the common options that apply to the subcommand, and notes.
std::string help_text(const Syntax& syntax);

}  // namespace klock
