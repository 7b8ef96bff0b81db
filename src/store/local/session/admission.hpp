// SPDX-License-Identifier: MIT
// The steps from "the kernel has given us the byte `hold`" to a lease, and from a caller's token to a joined
// hold. Queueing is in local_acquisition.hpp.
#pragma once

#include "lease/acquisition.hpp"
#include "store/local/lockfile/fence_clock.hpp"
#include "store/local/lockfile/holder_table.hpp"
#include "store/local/session/local_claim.hpp"

namespace klock {

// The result of one step towards the lock. With no_room, cooldown and joined, what keeps us out is not the
// byte `hold`.
enum class Step {
  held,       // we have the lock
  busy,       // a holder or an earlier waiter is in our way
  no_room,    // all slots are taken, or another user holds the lock
  cooldown,   // a reservation (a cooldown or a detached hold) keeps the lock taken
  joined,     // runs that have joined the last hold still keep the lock
  completed,  // the work of Claim::once is done already
  again,      // another process is just changing, removing or queueing in the file; try again
  must_poll   // the lock is busy, and there is no thread or descriptor to wake us
};

// For one thread. No function blocks for more than a tenth of a second.
class Admission {
 public:
  explicit Admission(std::shared_ptr<const LocalClaim> local);

  // Turns the byte `hold`, which the caller has locked, into a lease. Any result but Step::held unlocks the
  // byte. `ticket` is our place in the queue, which a reader or slot holder gives up here. With
  // `skips_queue`, a caller without a ticket is admitted even if others wait.
  Result<Step> admit(LockFile& file, std::optional<Ticket> ticket, bool skips_queue = false);

  // Joins the hold of one of Claim::ancestors. Step::held: we have joined, or as a reader have got our own
  // hold beside it. Step::busy: there is no hold that we can join. Errors: also config, if the claim asks for
  // more than that hold has.
  Result<Step> join(LockFile& file);

  // Checks for the mark of Claim::once. If there is one, completed() returns it afterwards.
  Result<bool> is_completed();
  const std::optional<Mark>& completed() const { return completed_; }

  HoldState& state() { return state_; }

 private:
  Result<Step> try_admit(LockFile& file, std::optional<Ticket> ticket, bool skips_queue);
  Result<Step> choose_index(LockFile& file);
  Status write_record(LockFile& file, const std::optional<HoldRecord>& last);
  Result<Step> recheck(LockFile& file, bool skips_queue);
  Result<bool> is_joined(const LockFile& file) const;
  Result<Step> exclude_other_users();

  // admission_join.cpp
  Result<Step> join(LockFile& file, const Token& ancestor);
  Result<Step> become_part_of(LockFile& file, const FoundHold& hold);
  Result<Step> join_as_guest();
  Result<bool> enter_cross_user(Mode mode, std::uint64_t fence);

  const std::shared_ptr<const LocalClaim> local_;
  const FenceClock fence_clock_;
  HoldState state_;
  std::optional<Mark> completed_;
};

}  // namespace klock
