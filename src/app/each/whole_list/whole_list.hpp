// SPDX-License-Identifier: MIT
// The parts of `klock each` that go through the whole list without a lock or a command. Each uses one
// connection, and each request may take --store-timeout. Errors: the store's, system.
#pragma once

#include "app/each/item_marks.hpp"
#include "app/moves/move_check.hpp"

namespace klock {

// `batch` for a MoveCheck, whose functions go through the list until they have their answer.
PlannedWork planned_work(const Batch& batch, const Context& context);

struct StoredItem {
  StoredState state;        // only --dry-run looks at the locks, and so finds an item running or paused
  MarkMatch match;          // see ItemMark
  bool has_mark;            // which may be for another file or version
  bool is_locked = false;   // only for --dry-run
  bool is_refused = false;  // see find_refused_items()
};

struct StoredList {
  std::vector<StoredItem> items;
  ItemFindings findings;
};

// What an invocation would find at its start. Only reads. For `host_marks`, see Invocation.
Result<StoredList> read_stored_list(const Batch& batch, const Context& context, MarkStore* host_marks);

// --dry-run. Makes no request.
Status print_item_states(const Batch& batch, const Context& context, const StoredList& list);

// --clear. Prints the count, and returns the exit status. After an error, some marks may be gone.
Result<int> clear_items(const Batch& batch, const Context& context);

}  // namespace klock
