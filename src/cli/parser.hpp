// SPDX-License-Identifier: MIT
// The entry point of the command line. No code outside cli/ parses arguments or uses CLI11.
#pragma once

namespace klock {

// Parses argv, runs the subcommand and returns klock's exit status.
int run_cli(int argc, char** argv);

}  // namespace klock
