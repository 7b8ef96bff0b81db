// SPDX-License-Identifier: MIT
// --overdue: finds out whether a busy lock has a hold that is older than the user expects, and reports it.
#pragma once

#include "app/context.hpp"
#include "app/requests.hpp"

#include <optional>
#include <string>

namespace klock {

// Does nothing without --overdue. A hold whose age the store does not know is never overdue. For the main
// thread only.
class Overdue {
 public:
  // Implements WaitPolicy::is_overdue. If no hold is overdue yet, lowers `busy.retry_at` to next_check(),
  // unless the waiter is offline. If the lock may have several holders, blocks while it asks the store for
  // all of them.
  bool check(const Context& context, const Claim& claim, Busy& busy, Interrupt interrupt);

  // Whether `state` has an overdue hold that keeps out a claim in `mode`. If not, next_check() is the
  // earliest time at which a hold can be overdue, but at least 100 ms from now.
  bool check(const Context& context, const LockState& state, Mode mode);
  Instant next_check() const { return next_check_; }

  // Whether the last check found an overdue hold.
  bool found() const { return holder_.has_value(); }

  // Prints the overdue hold and the command that would end it, and returns the exit status. Precondition:
  // found().
  int report(const Context& context, const LockRequest& request) const;

 private:
  LockName lock_;  // the lock that was checked last
  Instant next_check_ = k_never;
  std::optional<Holder> holder_;
};

}  // namespace klock
