// SPDX-License-Identifier: MIT
// The claims for some items of `klock each`, and the checks that need their locks.
#pragma once

#include "app/each/batch.hpp"
#include "app/each/holds/hold_table.hpp"
#include "app/each/holds/pipelined_holds.hpp"

namespace klock {

// What the claims of an invocation's items have in common.
class ItemClaims {
 public:
  ItemClaims(Claim of_invocation, const Batch& batch, const Context& context);

  Claim claim_of(ItemIndex item, Token token) const;

 private:
  const Batch& batch_;
  const bool records_command_;
  Claim pattern_;
};

struct ItemHold {
  ItemIndex index = 0;
  HoldId id = 0;
  HoldRow* row = nullptr;
  SharedClaim claim = {};
  std::optional<Lease> lease = {};  // nullopt: the lock is not held
  std::vector<int> descriptors = {};
  std::vector<std::string> variables = {};  // for its command (NAME=VALUE); none with --max-args
  std::optional<MarkMatch> mismatch = {};   // its mark is for another file, so it has to fail
  std::int64_t other_mark_ms = 0;           // see ItemFailure::mark_ms
};

struct ItemTake {
  std::vector<ItemHold> holds;
  // One for each: why it is not to start. An item with neither this nor a lease has to fail or be left when
  // its turn comes. With --changed it is no regular file, and otherwise it has a `mismatch`.
  std::vector<std::optional<ItemEnd>> ends = {};
  std::optional<Error> refusal = {};  // about one of the items that are `refused`
  Status status = {};                 // after an error all items are `untried`, and any lock may be held
};

// For PipelinedHolds::take().
std::vector<std::pair<HoldId, SharedClaim>> wanted_claims(const Batch& batch, const ItemTake& take);

// Fills in `take` from the answer to that. For any thread. Blocks for a few requests, and for as long as the
// files of marked items take. With --changed, removes the marks of other versions, which would otherwise
// count again if such a version came back after this one has failed; HoldRow::has_old_mark tells of that.
void complete_take(const Batch& batch, const Context& context, TakenLocks locks, ItemTake& take);

}  // namespace klock
