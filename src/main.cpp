// SPDX-License-Identifier: MIT
// The entry point of klock: runs the command line, and reports an uncaught exception as an internal error.
#include "cli/parser.hpp"
#include "util/command_line.hpp"
#include "util/exit_status.hpp"

#include <malloc.h>
#include <unistd.h>

#include <cstring>
#include <exception>

int main(int argc, char** argv) {
#ifdef M_ARENA_MAX
  // Use one malloc arena: klock's threads allocate very little, and an arena for each costs time and memory.
  mallopt(M_ARENA_MAX, 1);
#endif
  klock::note_command_line(argc, argv);
  try {
    return klock::run_cli(argc, argv);
  } catch (const std::exception& fault) {
    const char* const parts[] = {"klock: internal error: ", fault.what(), "\n"};
    for (const char* part : parts)
      if (write(STDERR_FILENO, part, std::strlen(part)) < 0) break;
    return klock::k_exit_internal;
  }
}
