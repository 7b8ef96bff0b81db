// SPDX-License-Identifier: MIT
// Drives the endings of the holds of many items, so that each kind of step takes one request for all.
#pragma once

#include "app/each/holds/hold_request.hpp"
#include "app/holds/ending_steps.hpp"

#include <list>

namespace klock {

// The caller chooses the ids. One id has one hold at a time.
using HoldId = std::size_t;

// An invocation has thousands of claims, so its threads share each one.
using SharedClaim = std::shared_ptr<const Claim>;

struct PipelinedLock {
  SharedClaim claim;
  std::unique_ptr<Hold> hold;  // nullptr for a mark alone
  Lease lease = {};
};

// All that has become due goes to the store together, in one round.
struct Round {
  Instant begun, deadline;
  Interrupt interrupt;
  bool is_logged_in;  // as far as this round has shown
  bool has_failed = false;
  HoldRequest request = {};
};

// For the thread of PipelinedHolds. Nobody renews these holds any more; see LinkRate.
class PipelinedEndings {
 public:
  explicit PipelinedEndings(LockStore& store) : store_(store) {}

  // Precondition: `ending` is past its flush. It learns of the earlier calls of the next two functions.
  void add(HoldId id, PipelinedLock lock, HoldEnding ending);
  void on_signal();
  void hurry(Duration time);

  std::size_t size() const { return entries_.size(); }
  std::size_t count_holds() const;  // that are still to be released
  void add_descriptors(std::vector<int>& descriptors) const;
  struct Times {
    Instant due = k_never;  // of the first step
    Instant limit{};        // no request is of use for longer
  };
  Times times();

  // Each of these handles `most` holds at most. Call the second after Round::request has been performed.
  void add_releases(Round& round, std::size_t most);
  void complete(Round& round, std::size_t most);
  std::vector<std::pair<HoldId, HoldOutcome>> take_finished();

 private:
  struct Entry {
    Entry(HoldId its_id, PipelinedLock its_lock, HoldEnding ending)
        : id(its_id),
          lock(std::move(its_lock)),
          hold{lock.hold.get(), *lock.claim, lock.lease, std::move(ending)} {}

    const HoldId id;
    PipelinedLock lock;
    EndingHold hold;
  };

  std::vector<EndingHold*> due_for(HoldEnding::Step step, std::size_t most);

  LockStore& store_;
  std::list<Entry> entries_;
  int signals_ = 0;
  std::optional<Duration> hurry_;
};

}  // namespace klock
