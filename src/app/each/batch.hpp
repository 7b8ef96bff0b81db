// SPDX-License-Identifier: MIT
// What the processes of a call of `klock each` have in common, and what the store knows of their items.
#pragma once

#include "app/context.hpp"
#include "app/each/item_name.hpp"
#include "app/each/schedule.hpp"
#include "app/requests.hpp"

namespace klock {

struct Batch {
  const EachRequest& request;
  const ItemNames names;
  const Items items;
  const std::string once_key = normal_word(request.round.value_or("done"));
  int output_fd = -1;  // of --output
};

// A process of a batch closes a connection that it has not used for this long.
inline constexpr Duration k_batch_idle_time = std::chrono::seconds(1);

struct Inspection {
  std::vector<ItemState> states;  // one for each item
  std::vector<LockState> locks;   // likewise; all are free for a user who may not inspect locks
  std::optional<Pause> pause;     // of NAME
  bool is_shared = true;          // false: NAME has one holder at most
};

// These functions only read, and each request may take --store-timeout. `items` are at most
// k_items_per_request. Errors: the store's.
Result<std::vector<bool>> read_marks(const Batch& batch, const Context& context, const Items& items,
                                     Interrupt interrupt);
Result<Inspection> inspect_items(const Batch& batch, const Context& context, const Items& items,
                                 Interrupt interrupt);

// --dry-run. Prints nothing unless it has read the states of all items. Errors: the store's, system.
Status print_item_states(const Batch& batch, const Context& context);

}  // namespace klock
