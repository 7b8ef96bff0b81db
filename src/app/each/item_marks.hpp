// SPDX-License-Identifier: MIT
// What the store knows of the items of a batch. `items` are at most k_items_per_request, and each request may
// take --store-timeout. Looking at the file of a marked item, or reading it, blocks for as long as the file
// system does. Any thread may call these functions; see StoreTurn. Errors: the store's.
#pragma once

#include "app/each/batch.hpp"
#include "jobs/batch_report.hpp"

namespace klock {

struct ItemMark {
  std::optional<MarkName> name;  // of the item's mark, which may be for another file or version
  std::int64_t since_wall_ms = 0;
  bool is_done = false;
  bool has_earlier_pause = false;     // under one of the further ItemNames::all_locks_of()
  bool lacks_note = false;            // the mark tells of no file, as with any mark of an earlier release
  MarkMatch match = MarkMatch::done;  // or else why the mark's note does not fit the item's file
};
using ItemMarks = std::vector<ItemMark>;
std::vector<bool> done_flags(const ItemMarks& marks);

// Finds only the marks that an invocation may be writing now.
Result<ItemMarks> read_new_marks(const Batch& batch, const Context& context, const Items& items,
                                 Interrupt interrupt);

struct Inspection {
  std::vector<StoredState> states;  // one for each item
  std::vector<LockState> locks;     // likewise; all are free for a user who may not inspect locks
  std::optional<Pause> pause;       // of NAME
  std::optional<std::vector<Holder>> invocations = {};  // the holders of NAME; nullopt for such a user
  std::optional<ProcessInfo> drained_by = {};
  ItemMarks marks = {};  // one for each item
};

// Reads the locks, and then the new marks together with `drain_request`.
Result<Inspection> inspect_items(const Batch& batch, const Context& context, const Items& items,
                                 Interrupt interrupt, const std::optional<MarkName>& drain_request = {});

struct RefusedItems {
  std::set<std::size_t> positions;  // in `items`
  std::optional<Error> error;       // about one of them
};
// The items that are marked in another state directory (app/marks/other_marks.hpp), except those that are
// done by their `own` marks. `own` may be empty.
RefusedItems find_refused_items(const Batch& batch, const Context& context, const Items& items,
                                const ItemMarks& own = {});

// Names one of `items` that is pending by its `own` marks, but that `host`, the default store, would skip;
// "": there is none. If `own` is empty, reads those marks where they matter. The default store's errors count
// as no marks.
Result<std::string> find_marked_on_host(const Batch& batch, const Context& context, MarkStore& host,
                                        const Items& items, const ItemMarks& own, Interrupt interrupt);

// What the reading of the marks, and the first take, have found against starting any item. The gate decides
// on it.
struct ItemFindings {
  std::string marked_on_host = {};             // see find_marked_on_host()
  std::optional<Error> store_error = {};       // of the first take
  std::optional<Error> marked_elsewhere = {};  // see find_refused_items()
  bool knows_no_file = false;     // with --changed: no listed file exists, has a mark or is running
  bool has_pending_item = false;  // only a dry run tells
};

struct MarksAtStart {
  ItemMarks marks;
  RefusedItems refused = {};
  Status extended = {};
  std::string marked_on_host = {};
};
// Calls read_all_marks(), find_refused_items(), and find_marked_on_host() if `host` is set. With `extends`,
// also extends the marks that are done, if they are of a key of --once without --once-ttl.
Result<MarksAtStart> read_marks_at_start(const Batch& batch, const Context& context, const Items& items,
                                         bool extends, MarkStore* host, Interrupt interrupt);

// Removes the marks of `items`, also those of earlier releases, and returns how many items
// had one.
Result<std::size_t> clear_marks(const Batch& batch, const Context& context, const Items& items);

// A FailureReview. Removes the failures whose items are in the list and done: under the failure's own key, or
// by a newer mark. Gives the others of the list their present names. Goes through the whole list.
Status review_failures(const Batch& batch, const Context& context, std::vector<ItemFailure>& failures,
                       std::int64_t now_ms);

}  // namespace klock
