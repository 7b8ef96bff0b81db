// SPDX-License-Identifier: MIT
// What the parts of an invocation of `klock each` share, and what they need of the world beside the store.
// processes/ implements that with processes and threads, and the tests simulate it. All functions belong to
// the main thread, and do not block.
#pragma once

#include "app/each/batch.hpp"
#include "app/each/holds/hold_table.hpp"
#include "app/each/holds/pipelined_holds.hpp"
#include "app/each/progress_line.hpp"
#include "app/holds/held_locks.hpp"
#include "app/moves/witness.hpp"
#include "app/run/pending_messages.hpp"

namespace klock {

struct HeldItem;

// Runs the commands of items, and reports to the Dispatcher and its HeldItems.
class CommandRunner {
 public:
  virtual ~CommandRunner() = default;

  // For Schedule::start(): accepts items for as long as one command can take them.
  virtual std::function<bool(ItemIndex)> room_for_arguments() const = 0;
  // Precondition: fewer than ScheduleLimits::parallel are under way. HeldItems hears how each item ends, and
  // then the Dispatcher that the command is over.
  virtual void start(const Items& items) = 0;
  // These two are for a command that Dispatcher::plan_retry() has accepted; `item` is its first. The latter
  // reports its last failure.
  virtual void retry(ItemIndex item) = 0;
  virtual void give_up(ItemIndex item) = 0;
  virtual void on_trouble(const HeldItem& item) = 0;  // it has got a stop request, or is lost
  virtual void on_renewed() = 0;                      // any lease
  // Stops all commands. Items that have not started are given back, and those that wait for a retry fail.
  virtual void stop() = 0;
  // When the first command is stopped unless the leases are renewed, or else when the invocation's lease
  // ends.
  virtual Instant safe_until() const = 0;
};

// Does what may block. Each `then` is called later, in the main thread.
class TaskRunner {
 public:
  virtual ~TaskRunner() = default;

  virtual void run(std::function<void()> task, std::function<void()> then) = 0;
  // These three are those of DiskFlush. One flush at a time, and none with --no-sync.
  virtual void flush(std::function<void()> then) = 0;
  virtual std::size_t disk_errors() const = 0;
  virtual Status check_disks(std::size_t earlier_errors) const = 0;
};

struct Invocation {
  const Batch& batch;
  const Context& context;
  HeldLock& lock;  // NAME
  HoldTable& table;
  ScheduleLimits limits;
  PipelinedHolds& holds;
  TaskRunner& tasks;
  MarkStore* host_marks = nullptr;              // see MoveCheck::host_marks_to_check()
  WitnessWriter* witness = nullptr;             // nullptr: none is kept
  PendingMessages messages{context, SIZE_MAX};  // no item starts while there are any
  CommandOutcome end = {};                      // of the invocation, as the work of its run

  void tell(const std::string& what, const std::string& hint = {}) {
    ProgressLine::erase(context.say, batch.request);
    messages.tell(batch.request.name, what, hint);
  }
};

}  // namespace klock
