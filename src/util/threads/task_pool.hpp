// SPDX-License-Identifier: MIT
// Lets an event loop have blocking work done in other threads.
#pragma once

#include "util/result.hpp"

#include <functional>
#include <memory>

namespace klock {

// No task waits for another, as the pool grows when all its threads are busy. Only the loop's thread may call
// these functions, and none of them blocks, unless no thread can be started: run() then does the task itself.
class TaskPool {
 public:
  // Errors: system.
  static Result<TaskPool> open();
  TaskPool(TaskPool&&) = default;
  // A task that still runs is left behind, and so must own all that it uses.
  ~TaskPool();

  // Calls `task` in another thread, and afterwards `then` from finish_tasks().
  void run(std::function<void()> task, std::function<void()> then);
  int fd() const;  // readable when finish_tasks() has something to do
  void finish_tasks();

 private:
  struct Shared;
  explicit TaskPool(std::shared_ptr<Shared> shared) : shared_(std::move(shared)) {}

  std::shared_ptr<Shared> shared_;
};

}  // namespace klock
