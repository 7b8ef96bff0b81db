// SPDX-License-Identifier: MIT
// Whose turn it is: which modes go together, and which waiters a claim must not pass.
//
// Nobody is granted the lock. A waiter takes it, and until then the others leave it to that waiter, for as
// long as the waiter shows signs of life. Each look at the record is such a sign. A waiter whose look is
// overdue still gets a turn of one second after a hold has ended, unless it has missed a turn before.
#pragma once

#include "store/rules/draft.hpp"

namespace klock::rules {

// The holds of a lock, as far as they decide what else may hold it.
class Admission {
 public:
  explicit Admission(const Draft& draft);

  bool admits(const Entry& claim) const;
  // The --slots of the holders, if the claim has another number; else 0.
  std::size_t other_slots(const Entry& claim) const;
  void add(const Entry& hold);

 private:
  bool is_held_ = false;
  bool is_exclusive_ = false;
  std::size_t slots_ = 0;
  std::size_t slots_taken_ = 0;
};

struct Turn {
  bool is_ours = false;
  std::size_t ahead = 0;             // the waiters before us whose look is not overdue
  std::vector<const Entry*> silent;  // the waiters before us that we would pass for being overdue
  Time changes_at = Time::max();     // when a lease or a turn ends that is in our way
};

// `waiter` has its ticket, but need not be in the draft.
Turn turn_of(const Draft& draft, const Entry& waiter);

// The connected waiters that may take the lock now, or that have to learn that their --slots is wrong.
std::vector<const Entry*> waiters_to_wake(const Draft& draft);

}  // namespace klock::rules
