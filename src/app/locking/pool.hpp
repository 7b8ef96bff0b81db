// SPDX-License-Identifier: MIT
// --one-of: takes any one of several ordinary locks, the items of a pool.
#pragma once

#include "app/locking/overdue.hpp"
#include "app/nesting/self_deadlock.hpp"
#include "util/threads/shared_memory.hpp"

#include <atomic>
#include <memory>
#include <string>
#include <vector>

namespace klock {

// A waiter joins the queues of at most four items, as each place in a queue may cost a connection or a
// thread. It polls the other items, all with one request. Polling cannot win an item that passes straight
// from one holder to the next, so a place whose queue stands still is moved to such an item. For the main
// thread only.
class Pool {
 public:
  // Returns nullptr if `request` has no items. Errors: usage (an item's name is not valid, or two items are
  // the same lock), system.
  static Result<std::unique_ptr<Pool>> make(const LockRequest& request, const Settings& settings);

  const std::vector<LockName>& items() const { return items_; }

  // Like LockStore::acquire(), but for any one item in place of Claim::lock. It takes the item that one of
  // Claim::ancestors holds, else the first free one, else the first to become free. Each request to the store
  // gets the time that the attempt had when it began. `store` and this object must outlive the result.
  std::unique_ptr<Acquisition> acquire(LockStore& store, Claim claim);

  // The item that was asked for last. After a Lease it is the one that is held. A process that was forked
  // from this one, such as the guard, sees later changes too.
  const LockName& asked() const { return items_.at(*asked_); }

  // After a Lease: whether one of `tokens` had that item at the last poll.
  bool is_item_of(const std::vector<Token>& tokens) const {
    return is_among(states_.at(*asked_).holders, tokens);
  }

  // Whether each item had a pause of its own at the last poll.
  bool are_all_items_paused() const;

  // Implements WaitPolicy::is_own. A run would join the hold of its caller, so for it one such item counts. A
  // shell may take several items, so it is in its own way only if it holds them all.
  bool is_own(const Context& context, Claim claim, SelfDeadlockCheck& check);

  // Implements WaitPolicy::is_overdue. A pool is overdue only if all its items are.
  bool is_overdue(const Context& context, Mode mode, Overdue& overdue, Busy& busy) const;

 private:
  class Waiter;

  std::vector<LockName> items_;
  std::vector<LockState> states_;                 // of each item at the last poll
  SharedMemory<std::atomic<std::size_t>> asked_;  // an index into `items_`
  bool needs_ages_ = false;                       // for --overdue, every poll reads all items
  bool is_not_own_ = false;                       // is_own() has said no, which stays true
};

}  // namespace klock
