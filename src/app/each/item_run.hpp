// SPDX-License-Identifier: MIT
// One item of `klock each`, as a run of its lock with -n and --once. For a worker's main thread.
#pragma once

#include "app/each/batch.hpp"
#include "supervise/guarded_command.hpp"
#include "supervise/signals.hpp"

namespace klock {

struct ItemResult {
  ItemEnd end = ItemEnd::untried;
  std::string cause = {};           // of a failure, without a word of the command
  std::optional<Error> error = {};  // not printed yet; ends the call, except with `refused`
  std::string output = {};          // of a failure with --output-dir: see ItemFailure::output
  bool has_other_version = false;   // with --changed, its mark has kept the item from its lock
};

// What a worker keeps from item to item.
struct WorkerState {
  int kept_fd = -1;                   // each guard keeps this descriptor open until it ends
  std::function<void()> on_acquired;  // is called before an item's command starts
  // Its guard can serve the next item, and is a child of the worker.
  std::unique_ptr<GuardedCommand> idle_command = {};
};

// Blocks until the item's processes have ended and its lock is released, and leaves no thread behind,
// except that of file_state_in_time().
ItemResult run_item(const Batch& batch, const Context& context, const SignalReader& signals,
                    std::string_view item, WorkerState& worker);

// "'in/a.csv'", shortened if it is long, and without the secrets of a URL.
std::string quoted_item(std::string_view item);

// Adds to `hint` where the output of `item` is, if it has a file of its own.
std::string with_output_path(const std::string& hint, const Batch& batch, std::string_view item);

// Prints the one line about a failed item. `why` is also the ItemResult::cause.
ItemResult report_failed_item(const Batch& batch, const Context& context, std::string_view item,
                              const std::string& why, const std::string& hint);

}  // namespace klock
