// SPDX-License-Identifier: MIT
// --latest and --replace: of the runs that wait for a lock with these options, only the newest remains.
#pragma once

#include "app/context.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace klock {

// Before a run joins the queue, it takes a number above that of the lock's newest request, and records itself
// as the newest (NewestStore). It reads that record again while it waits, and once more when it has the lock.
// The queue alone would not do: it does not show a frozen waiter that a newer run has come and gone.
//
// Runs that start at the same moment may take their numbers in one order and join the queue in another. The
// queue decides then: a run raises its number above that of a run that was there before it. A run that
// was delayed on its way to the queue does not, or it would win against a run that started well after it.
//
// A run that has queued never starts without the store, whatever --if-unavailable says, because a newer run
// may have come during the outage.
//
// A run that is nested in a hold of its lock is part of that hold's work, and takes no part in this. For the
// main thread only.
class NewestWins {
 public:
  // `claim` is the claim for NAME. `context` must outlive this object, and its store must have
  // Facets::newest.
  NewestWins(const Context& context, Claim claim) : context_(context), claim_(std::move(claim)) {}

  // Like LockStore::acquire(), for any lock of the run. If a newer run has arrived, an attempt gives
  // Completed, and cancel() must follow: it logs who that is, and gives the lock back if we got it. With
  // ProcessInfo::replaceable, attempts also ask an older replaceable holder of NAME to stop. This object must
  // outlive all calls to the result.
  std::unique_ptr<Acquisition> acquire(Claim claim);

  // "superseded by ...", escaped, once an attempt has found a newer run.
  const std::optional<std::string>& superseded() const { return superseded_; }
  // Whether the run has stood in the queue, so that a newer run may have come meanwhile.
  bool has_waited() const { return later_from_ != 0; }

 private:
  class Waiter;

  Status check(Instant deadline, Interrupt interrupt);
  void note_place(Instant asked_at, Instant deadline, Interrupt interrupt);
  bool is_earlier(const std::string& text) const;
  Result<bool> is_nested(Instant deadline, Interrupt interrupt) const;
  bool is_done(Instant deadline) const;
  Status replace_holder(Instant deadline, Interrupt interrupt);
  void warn_once(const Status& replaced);
  std::string describe_us() const;

  const Context& context_;
  const Claim claim_;
  std::string ours_;               // our text for the NewestStore; empty until we have a number
  std::int64_t first_number_ = 0;  // ours, before any raise
  const std::int64_t started_us_ = wall_us();
  // When we asked to join the queue of NAME. The time of the answer would not do: a newer run may have taken
  // the lock before we read that answer.
  Instant queued_at_ = k_never;
  // The describe_process() of those who held or waited when we joined the queue.
  std::vector<std::string> earlier_;
  std::int64_t later_from_ = 0;  // from this number on, a run has arrived after we joined the queue
  Instant next_check_{};
  bool has_warned_ = false;
  std::optional<std::string> superseded_;
};

}  // namespace klock
