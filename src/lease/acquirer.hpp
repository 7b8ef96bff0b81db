// SPDX-License-Identifier: MIT
#pragma once

#include "lease/lock_store.hpp"

#include <algorithm>
#include <functional>

namespace klock {

struct WaitPolicy {
  bool wait = true;            // false: one attempt (-n)
  Instant limit = k_never;     // give up at exactly this time (-w)
  Duration first_contact{};    // a silent server is unreachable after this (--store-timeout)
  Duration reconnect{};        // how long a queued waiter tries to reconnect
  bool outlast = false;        // also wait for an unreachable store, even at first contact, until `limit`
  Instant earliest_timeout{};  // before this, `limit` does not cut a request short

  // The deadline for a request that is sent now.
  Instant contact_deadline() const {
    const Instant contact = BootClock::now() + first_contact;
    return wait ? std::min(std::max(limit, earliest_timeout), contact) : contact;
  }

  // While we wait for the store: called once when it becomes unreachable, and once when it is back, with the
  // length of the outage.
  std::function<void(const Error& error)> on_away = {};
  std::function<void(Duration away)> on_back = {};

  // Asked whenever the lock is found busy. True: we would wait for ourselves, and the outcome is Busy at
  // once. The answer is costly, so a waiter asks only from `ask_own_from` on.
  std::function<bool(const Busy& busy)> is_own = {};
  Instant ask_own_from{};
};

// The result of acquire(). Busy: not acquired in the time given, or the queue is `full`; it describes the
// holder if known. Completed: the work of Claim::once is done already.
using Acquisition = std::variant<Lease, Busy, Completed, Interrupted>;

// Called after each failed attempt. Returns the time of its next call (k_never: after the next attempt).
using WaitObserver = std::function<Instant(const Busy& busy)>;

// Waits for the lock: makes an attempt, sleeps until there is news, and repeats. Blocks until the lock is
// held, `policy` is exhausted, or the interrupt is raised. Unless the result is a Lease, the session has left
// the queue. Errors: the store's, once `policy` allows no further try.
Result<Acquisition> acquire(LockSession& session, const WaitPolicy& policy, Interrupt interrupt,
                            const WaitObserver& observer);

}  // namespace klock
