// SPDX-License-Identifier: MIT
// Finds what a release up to 0.6.0 has stored for an item: under other names (ItemNames::all_locks_of()), and
// with a file's version in the key. The rules of item_marks.hpp apply.
#pragma once

#include "app/each/item_marks.hpp"
#include "app/each/mark_query.hpp"

namespace klock {

// The claim for a mark that says that the item's file has been started. From then on its earlier
// marks do not count, which cannot all be found and removed. A mark with a note has the same effect, and
// takes the place of this one. This is a stored format.
Claim claim_of_start(Claim claim);

// Adds each name under which any release may have marked `item`.
void add_all_names(MarkQuery& query, std::size_t owner, const Batch& batch, ItemIndex item);

// Calls read_new_marks(), and looks for earlier marks and pauses of the items that are not done.
Result<ItemMarks> read_all_marks(const Batch& batch, const Context& context, const Items& items,
                                 Interrupt interrupt);

// Corrects the `states` of those `items` that had ItemMark::has_earlier_pause at the start, and still have.
Status find_earlier_pauses(const Batch& batch, const Context& context, const Items& items,
                           const std::set<ItemIndex>& paused_at_start, Interrupt interrupt,
                           std::vector<StoredState>& states);

}  // namespace klock
