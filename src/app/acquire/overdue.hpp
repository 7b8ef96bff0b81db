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
  // For WaitPolicy::is_overdue. If no hold is overdue yet, brings `busy.look_again` forward to the time at
  // which a hold can be. Where several may hold the lock, asks the store for all holders, and blocks for
  // that.
  bool check(const Context& context, const Claim& claim, Busy& busy, Interrupt interrupt);

  // The same for the `state` of a lock that is wanted in `mode`. If false, next_check() has that time.
  bool check(const Context& context, const LockState& state, Mode mode);
  Instant next_check() const { return next_check_; }

  // Whether the last check found an overdue hold.
  bool found() const { return holder_.has_value(); }

  // Names that hold and the command that ends it, and returns the exit status. Precondition: found().
  int report(const Context& context, const LockRequest& request) const;

 private:
  LockName lock_;  // of the last check
  Instant next_check_ = k_never;
  std::optional<Holder> holder_;
};

}  // namespace klock
