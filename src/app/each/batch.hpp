// SPDX-License-Identifier: MIT
// What the processes of a call of `klock each` have in common, and what the store knows of their items.
#pragma once

#include "app/context.hpp"
#include "app/each/list/file_state.hpp"
#include "app/each/list/schedule.hpp"
#include "app/lookup/item_name.hpp"
#include "app/requests.hpp"

namespace klock {

class OwedMarks;

struct Batch {
  // With --changed, looks at the file of each item, which blocks for as long as the file system does.
  Batch(const EachRequest& line, ItemNames item_names, Items list);

  const std::string& round() const { return key_; }  // with which the key of each mark begins

  // Precondition of these functions: `item` is an element of `items`, and not a copy of its text.
  std::size_t position_of(std::string_view item) const { return position_in(items, item); }
  // The item's file as it was at the start; nullptr without --changed.
  const FileState* file_of(std::string_view item) const;
  // The key of the item's mark. With --changed, only an item that is a regular file has a key.
  std::optional<std::string> key_of(std::string_view item) const;
  bool has_key(std::string_view item) const { return !request.changed || file_of(item)->is_regular; }
  // The item's file of --output-dir; nullopt without that option.
  std::optional<std::string> output_path_of(std::string_view item) const;

  const EachRequest& request;
  const ItemNames names;
  const Items items;
  int output_fd = -1;   // of --output
  std::string id = {};  // of the call's own claim
  OwedMarks* owed = nullptr;
  std::string stored_directory = {};  // the absolute --output-dir, if reports have paths in place of output

 private:
  const std::string key_;  // the version of a file follows
  std::vector<FileState> files_;
};

// A process of a batch closes a connection that it has not used for this long.
inline constexpr Duration k_batch_idle_time = std::chrono::seconds(1);

struct Inspection {
  std::vector<ItemState> states;          // one for each item
  std::vector<LockState> locks;           // likewise; all are free for a user who may not inspect locks
  std::optional<Pause> pause;             // of NAME
  std::optional<std::size_t> calls = {};  // how many hold NAME; nullopt for such a user
  bool is_drained = false;                // see inspect_items()
};

// These functions only read, and each request may take --store-timeout. `items` are at most
// k_items_per_request. An item without a key is always pending. Errors: the store's.
Result<std::vector<bool>> read_marks(const Batch& batch, const Context& context, const Items& items,
                                     Interrupt interrupt);
// Reads `drain_request` in one request with the marks.
Result<Inspection> inspect_items(const Batch& batch, const Context& context, const Items& items,
                                 Interrupt interrupt, const std::optional<MarkerName>& drain_request = {});

// Extends the marks of the `marked` ones among `items`, if they are those of a round without --once-ttl.
// Otherwise like read_marks().
Status extend_marks(const Batch& batch, const Context& context, const Items& items,
                    const std::vector<bool>& marked, Interrupt interrupt);

// Removes the marks of `items`, and returns how many there were. Otherwise like read_marks().
Result<std::size_t> clear_marks(const Batch& batch, const Context& context, const Items& items);

}  // namespace klock
