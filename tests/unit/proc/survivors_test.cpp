// SPDX-License-Identifier: MIT
#include "proc/survivors.hpp"

#include <gtest/gtest.h>

#include <sys/wait.h>
#include <unistd.h>

namespace klock {
namespace {

// What a slow search returns: a process that has ended since it was seen.
std::vector<ProcessFacts> worker_that_has_ended() {
  const pid_t child = fork();
  if (child == 0) _exit(0);
  const ProcessFacts facts = facts_of(child).value_or(ProcessFacts{});
  EXPECT_EQ(waitpid(child, nullptr, 0), child);
  return {facts};
}

TEST(LastingProcesses, SuccessorsThatOutrunEachSearchCount) {
  EXPECT_EQ(lasting_processes(worker_that_has_ended, {}).size(), 1U);
}

TEST(LastingProcesses, AWorkerWithoutASuccessorDoesNotCount) {
  const std::vector<ProcessFacts> worker = worker_that_has_ended();
  EXPECT_TRUE(lasting_processes([&] { return std::vector(worker); }, {}).empty());
}

}  // namespace
}  // namespace klock
