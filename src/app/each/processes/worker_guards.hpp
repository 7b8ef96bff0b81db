// SPDX-License-Identifier: MIT
// What the guards of an invocation of `klock each` are forked with: the options for the commands of its
// workers, the shared table of holds, and room for descriptors.
#pragma once

#include "app/each/batch.hpp"
#include "app/each/holds/hold_table.hpp"
#include "app/run/run.hpp"
#include "util/threads/shared_memory.hpp"

namespace klock {

class WorkerGuards {
 public:
  // Call it between plan_run() and acquire_locks(). Raises the limit on descriptors, as a kernel lock needs
  // two. Errors: system.
  static Result<std::unique_ptr<WorkerGuards>> plan(Run& run, const Batch& batch);

  HoldTable& table() const { return *table_; }
  CommandOptions options_for(std::size_t worker) const;  // without a command
  // Forks the first guard of each worker that the list has an item for, as far as the system allows. Call it
  // before any thread starts: a fork is cheapest and safest then.
  void fork_first();
  std::unique_ptr<GuardedCommand> take_first_of(std::size_t worker);  // may be nullptr
  // The limits of the request, as far as our descriptors and the table allow.
  ScheduleLimits limits() const;
  std::size_t most_descriptors() const { return most_descriptors_; }
  // For the invocation's guard, once the klock process is dead. Blocks until all these guards have ended.
  void await_all() const;

 private:
  WorkerGuards(Run& run, const Batch& batch) : run_(run), batch_(batch) {}

  Run& run_;
  const Batch& batch_;
  SharedMemory<HoldTable> table_;
  Fd guards_end_, each_guard_;  // a pipe that nobody writes to, and that the guards of the workers keep open
  CommandOptions options_;
  std::vector<std::unique_ptr<GuardedCommand>> first_guards_;
  std::size_t most_descriptors_ = 0;
};

}  // namespace klock
