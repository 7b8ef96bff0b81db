// SPDX-License-Identifier: MIT
// Takes the locks of some items of `klock each`, and makes the checks that need those locks.
#pragma once

#include "app/each/batch.hpp"
#include "app/each/holds/hold_table.hpp"
#include "app/each/holds/pipelined_holds.hpp"

namespace klock {

struct ItemHold {
  std::string_view item;
  HoldId id = 0;
  HoldRow* row = nullptr;
  Claim claim = {};
  std::optional<Lease> lease = {};  // nullopt: the lock is not held
  std::vector<int> descriptors = {};
  std::vector<std::string> variables = {};  // for its command (NAME=VALUE); none with --max-args
  std::int64_t other_mark_ms = 0;           // see ItemFailure::mark_ms
};

struct ItemTake {
  std::vector<ItemHold> holds;
  bool is_first = false;  // no take of the call has succeeded yet
  // One for each: why it is not to start. An item with neither this nor a lease has to fail or be left when
  // its turn comes. With --changed it is no regular file, and otherwise another file of its name is done.
  std::vector<std::optional<ItemEnd>> ends = {};
  std::optional<Error> refusal = {};  // about one of the items that are `refused`
  Status status = {};                 // after an error, any of the locks may be held
};

// For any thread. Blocks for a few requests, and for as long as the files of marked items take. With
// --changed, removes the marks of other versions, which would otherwise count again if such a version came
// back after this one has failed; HoldRow::State::unmarked tells of that.
void take_items(const Batch& batch, const Context& context, PipelinedHolds& holds, ItemTake& take);

}  // namespace klock
