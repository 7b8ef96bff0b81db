// SPDX-License-Identifier: MIT
#include "util/fatal.hpp"

#include <gtest/gtest.h>

#include <sys/wait.h>
#include <unistd.h>

namespace klock {
namespace {

// A death test sees only the standard error.
void set_visible_fatal_output() {
  dup2(STDERR_FILENO, STDOUT_FILENO);
  set_fatal_output("(exit 70);\n");
}

TEST(FailFatally, NamesTheFaultAndTellsTheShell) {
  EXPECT_EXIT((set_visible_fatal_output(), fail_for_memory()), testing::ExitedWithCode(70),
              "^klock: internal error: out of memory\n\\(exit 70\\);\n$");
}

TEST(FailFatally, AForkDoesNotSpeakForItsParent) {
  const auto fail_in_a_fork = [] {
    set_visible_fatal_output();
    if (fork() == 0) fail_fatally("a bug");
    int status = 0;
    wait(&status);
    _exit(WEXITSTATUS(status));
  };
  EXPECT_EXIT(fail_in_a_fork(), testing::ExitedWithCode(70), "^klock: internal error: a bug\n$");
}

}  // namespace
}  // namespace klock
