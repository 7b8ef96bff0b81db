// SPDX-License-Identifier: MIT
// A line of `klock each` with the command `echo` is a preview of the real line. It only reads from the store.
#pragma once

#include "app/each/whole_list/whole_list.hpp"
#include "app/jobs/output_file.hpp"

namespace klock {

bool is_preview(const EachRequest& request);

// Runs the command for each item that is not done, one after another, and returns the exit status. An item
// that the real line would not start because of its text, its file or its marks is reported in the same way.
// Locks and pauses do not count. `output` is the file of --output. Errors: no_room, system.
Result<int> preview_items(const Batch& batch, const Context& context, const StoredList& list,
                          OutputFile output);

}  // namespace klock
