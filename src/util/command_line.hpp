// SPDX-License-Identifier: MIT
// Changes the command line that ps(1) and pgrep(1) show for this process.
#pragma once

#include <string_view>

namespace klock {

// Notes where the arguments of main() are. Nobody may use them after set_command_line().
void note_command_line(int argc, char** argv);

// Replaces the arguments by `text`, which is cut to their size. Does nothing before note_command_line().
void set_command_line(std::string_view text);

}  // namespace klock
