// SPDX-License-Identifier: MIT
// The entry point of klock: runs the command line, and reports a library's exception as an internal error.
#include "cli/parser.hpp"
#include "util/command_line.hpp"
#include "util/fatal.hpp"
#include "util/threads/parallel.hpp"

#include <exception>
#include <new>

namespace {

[[noreturn]] void report_exception() {
  try {
    if (const auto thrown = std::current_exception()) std::rethrow_exception(thrown);
  } catch (const std::exception& fault) {
    klock::fail_fatally(fault.what());
  }
  klock::fail_fatally("terminated");
}

}  // namespace

int main(int argc, char** argv) {
  klock::use_one_malloc_arena();
  std::set_new_handler(klock::fail_for_memory);
  std::set_terminate(report_exception);
  klock::note_command_line(argc, argv);
  return klock::run_cli(argc, argv);
}
