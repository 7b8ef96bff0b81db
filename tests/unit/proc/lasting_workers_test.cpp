// SPDX-License-Identifier: MIT
#include "proc/process_kind.hpp"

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

bool exempts_nobody(const ProcessFacts&) {
  return false;
}

TEST(LastingWorkers, SuccessorsThatOutrunEachSearchCount) {
  EXPECT_EQ(lasting_workers(worker_that_has_ended, exempts_nobody, {}).size(), 1U);
}

TEST(LastingWorkers, AWorkerWithoutASuccessorDoesNotCount) {
  const std::vector<ProcessFacts> worker = worker_that_has_ended();
  EXPECT_TRUE(lasting_workers([&] { return std::vector(worker); }, exempts_nobody, {}).empty());
}

}  // namespace
}  // namespace klock
