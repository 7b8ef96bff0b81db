// SPDX-License-Identifier: MIT
// What the parts of a call of `klock each` have in common.
#pragma once

#include "app/context.hpp"
#include "app/each/holds/store_turn.hpp"
#include "app/each/list/file_state.hpp"
#include "app/each/list/schedule.hpp"
#include "app/items/item_line.hpp"
#include "app/items/item_name.hpp"

namespace klock {

// Precondition of all functions: `item` is an element of `items`, and not a copy of its text.
struct Batch {
  // With --changed, looks at the file of each item, which blocks for as long as the file system does.
  Batch(const EachRequest& each, ItemLine item_line, ItemNames item_names, Items list);

  std::size_t position_of(std::string_view item) const { return position_in(items, item); }
  // The item's file as it was at the start; nullptr without --changed.
  const FileState* file_of(std::string_view item) const;
  bool are_all_files_missing() const;  // with --changed, and a list that is not empty

  // Whether the item's mark, which has `note`, means that the item is done. May call `look` for its file.
  bool is_done_by(std::string_view item, const std::string& note, FileState (*look)(std::string_view)) const;
  // The key of a marker that says that an item's file has been started. From then on, the item's marks of
  // releases up to 0.6.0 do not count, which cannot all be found and removed. This is a stored format.
  std::string key_of_start() const { return " started " + round; }
  Claim claim_of_start(Claim claim) const {
    claim.once->key = key_of_start();
    return claim;
  }
  // Whether a command that has succeeded earns the mark, by its file. It may move or delete that file.
  bool may_mark(const FileState& before, const FileState& after) const {
    return !request.changed || after == before || after.is_missing();
  }

  // The argv for `some`, which are several only with --max-args. Errors: those of ItemLine::check() and
  // marking_shell_command().
  Result<std::vector<std::string>> command_of(const Items& some) const;
  // What messages and the store may have of that argv. Never blocks.
  std::vector<std::string> shown_command_of(std::string_view item) const;
  // The file of --output, or the directory of --output-dir.
  std::optional<std::string> output_place() const {
    return request.output_dir ? request.output_dir : request.output;
  }
  // The item's file of --output-dir; nullopt without that option.
  std::optional<std::string> output_path_of(std::string_view item) const;

  const EachRequest& request;
  const ItemLine line;
  const ItemNames names;
  const Items items;
  const std::string round;  // the key of the items' marks
  mutable StoreAccess store_access;
  std::string stored_directory = {};  // the absolute --output-dir, if reports have paths in place of output

 private:
  std::vector<FileState> files_;
};

// "'in/a.csv'", shortened if it is long, and without the secrets of a URL.
std::string quoted_item(std::string_view item);

struct ItemResult {
  ItemEnd end = ItemEnd::untried;
  std::string cause = {};    // of a failure, without a word of the command
  std::string output = {};   // of a failure with --output-dir: see ItemFailure::output
  std::int64_t mark_ms = 0;  // of a failure: see ItemFailure
};

}  // namespace klock
