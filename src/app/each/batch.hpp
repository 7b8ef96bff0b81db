// SPDX-License-Identifier: MIT
// What the parts of an invocation of `klock each` have in common.
#pragma once

#include "app/context.hpp"
#include "app/each/holds/store_turn.hpp"
#include "app/each/list/item_list.hpp"
#include "app/each/list/schedule.hpp"
#include "app/items/item_line.hpp"
#include "app/items/item_name.hpp"
#include "app/marks/mark_match.hpp"

namespace klock {

// "'in/a.csv'", shortened if it is long, and without the secrets of a URL.
std::string quoted_item(std::string_view item);

// The key of the items' marks.
std::string mark_key_of(const EachRequest& request);
// Errors: usage, also if the store has no shared locks.
Result<ItemNames> item_names_of(const EachRequest& request, const Context& context);

struct Batch {
  // With --changed, looks at the file of each item, which blocks for as long as the file system does.
  Batch(const EachRequest& each, ItemLine item_line, ItemNames item_names, ItemTexts list);

  LockName lock_of(ItemIndex item) const { return names.lock_of(texts[item]); }
  std::string quoted(ItemIndex item) const { return quoted_item(texts[item]); }
  // The item's file as it was at the start; nullptr without --changed.
  const FileState* file_of(ItemIndex item) const;
  bool are_all_files_missing() const;  // with --changed, and a list that is not empty

  WantedWork::By compares() const;  // what has to be the same for a mark to count
  bool compares_content() const { return compares() == WantedWork::By::content; }
  // What the item's mark, which has `note`, means. May call `look` for its file, and then read the file.
  // Never returns `needs_digest`.
  using Look = FileDetails (*)(std::string_view);
  MarkMatch match(ItemIndex item, const MarkNote& note, Look look) const;
  bool is_done_by(ItemIndex item, const MarkNote& note, Look look) const {
    return match(item, note, look) == MarkMatch::done;
  }

  // Whether the item's text may be given to the command. Errors: bad_input.
  Status check(ItemIndex item) const;
  // The argv for `items`, which are several only with --max-args. Errors: those of check() and
  // marking_shell_command().
  Result<std::vector<std::string>> command_of(const Items& items) const;
  // What messages and the store may have of that argv. Never blocks.
  std::vector<std::string> shown_command_of(ItemIndex item) const;
  // The file of --output, or the directory of --output-dir.
  std::optional<std::string> output_place() const {
    return request.output_dir ? request.output_dir : request.output;
  }
  // The item's file of --output-dir; nullopt without that option.
  std::optional<std::string> output_path_of(ItemIndex item) const;

  const EachRequest& request;
  const ItemLine line;
  const ItemNames names;
  const ItemTexts texts;
  const std::string key;  // of the items' marks
  BrokenRows broken_rows = {};
  mutable StoreAccess store_access;
  std::string stored_directory = {};  // the absolute --output-dir, if reports have paths in place of output

 private:
  std::vector<FileState> files_;
};

struct ItemResult {
  ItemEnd end = ItemEnd::untried;
  std::string cause = {};    // of a failure, without a word of the command
  std::string output = {};   // of a failure with --output-dir: see ItemFailure::output
  std::int64_t mark_ms = 0;  // of a failure: see ItemFailure
};

}  // namespace klock
