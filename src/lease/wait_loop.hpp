// SPDX-License-Identifier: MIT
// The whole wait for a lock: repeats the attempts of an Acquisition until it succeeds or the policy gives up.
#pragma once

#include "lease/lock_store.hpp"
#include "util/backoff.hpp"

#include <algorithm>
#include <functional>

namespace klock {

// How long the first request may take even beyond the limit of the wait, so that `-w 10ms` gets an answer
// from a store that is far away.
inline constexpr Duration k_least_contact_time = std::chrono::seconds(1);
// The pauses between the attempts to reach a store that is away.
inline constexpr Backoff k_outage_pauses(Milliseconds(50), Milliseconds(1000));

struct WaitPolicy {
  bool wait = true;          // false: one attempt (-n)
  Instant limit = k_never;   // give up at this time (-w)
  Duration first_contact{};  // the longest wait for the answer to a request (--store-timeout)
  Duration reconnect{};      // how long a queued waiter tries to reconnect
  // Also wait for an unreachable store, even at first contact, until outage_limit().
  bool waits_for_store = false;
  Instant limit_without_wait{};  // the end of that wait if `wait` is false
  bool falls_back = false;       // the work will go on without the store if that is unreachable
  // The caller may go on even after a failure. So wait out every outage that allows no fallback, and a store
  // that evicts.
  bool insists = false;

  Instant outage_limit() const { return !wait && waits_for_store ? limit_without_wait : limit; }

  // The deadline for a request that is sent now. The request may take until outage_limit(), but gets at least
  // `least`, and never more than `first_contact`. Without any wait it gets all of `first_contact`.
  Instant request_deadline(Duration least) const {
    const Instant now = BootClock::now();
    return wait || waits_for_store ? std::min(std::max(outage_limit(), now + least), now + first_contact)
                                   : now + first_contact;
  }
  // Makes the first request by calling `request` with a deadline, and returns its Result. A short limit is no
  // proof of an outage. So the request gets all of `first_contact` if the run would fall back or has -n, and
  // is repeated with the rest of that time if the limit has cut short the login to a distant server.
  auto make_contact(const auto& request) const {
    const Instant latest = BootClock::now() + first_contact;
    auto answer = request(request_deadline(falls_back || !wait ? first_contact : k_least_contact_time));
    if (!answer && answer.error().was_in_progress && BootClock::now() < latest) return request(latest);
    return answer;
  }

  // Called whenever the lock is found busy and the wait goes on.
  std::function<void(const Busy& busy)> on_wait = {};

  // While we wait for the store: called once when it becomes unreachable, and once when it is back, with the
  // length of the outage.
  std::function<void(const Error& error)> on_away = {};
  std::function<void(Duration away)> on_back = {};

  // Set with --on-gone reclaim: asks whether the lock is free, without taking it. A waiter that finds the
  // lock free after an outage waits for `reclaim_time` more, as the store may have forgotten a holder that is
  // about to come back.
  std::function<Result<bool>(Instant deadline, Interrupt interrupt)> is_free = {};
  Duration reclaim_time{};

  // Set with --once. Called before each attempt during an outage, and after a stalled store has granted the
  // lock. Fails while the store is away. Then blocks while a run whose lease has ended in the outage may
  // still write its mark.
  std::function<Status(Instant deadline, Interrupt interrupt)> await_mark = {};

  // Called when the lock is found busy. Returns true if our own caller holds the lock, so that we would wait
  // for ourselves; the wait then ends with Busy at once. The check is costly, so a waiter makes it only from
  // `ask_own_from` on.
  std::function<bool(const Busy& busy)> is_own = {};
  Instant ask_own_from{};

  // Called whenever the lock is found busy. Returns true if the holder is overdue; the wait then ends with
  // Busy at once. The callback may make Busy::retry_at earlier, in order to be called again at that time.
  std::function<bool(Busy& busy)> is_overdue = {};

  // Called once, if the lock is busy and `wait` is false. Returns true after it has waited for a release that
  // may be under way; the attempt is then repeated.
  std::function<bool(const Busy& busy)> await_release = {};

  // Like `is_overdue`, but only for a wait that would go on. Returns true if the holder may be waiting
  // for us.
  std::function<bool(Busy& busy)> is_deadlocked = {};
};

// The result of acquire(). Busy: not acquired in the time given, or the queue is `full`; it describes the
// holder if known. Completed: the work of Claim::once is done already.
using AcquireResult = std::variant<Lease, Busy, Completed, Interrupted>;

// Called when an attempt has found the lock busy and the wait goes on. Returns the time at which it wants to
// be called again, should no attempt come first (k_never: only after the next attempt).
using WaitObserver = std::function<Instant(const Busy& busy)>;

// Waits for the lock: makes an attempt, sleeps until the store reports a change, and repeats. Blocks until
// the lock is held, `policy` is exhausted, or the interrupt is raised. Unless the result is a Lease, the
// acquisition has left the queue. A request that the limit cuts short is no outage: the result is the last
// Busy. Errors: the store's, once `policy` allows no further try.
Result<AcquireResult> acquire(Acquisition& acquisition, const WaitPolicy& policy, Interrupt interrupt,
                              const WaitObserver& observer);

// For an Acquisition that looks for a pause after `granted` has got its lease. `pause` is what it has found,
// or the error of that look. Releases the lock, best effort and until `deadline` at most, and returns the
// outcome of the attempt. Precondition: `pause` is not nullopt.
Result<Attempt> give_back(std::unique_ptr<Acquisition> granted, Result<std::optional<Pause>> pause,
                          Instant deadline);

}  // namespace klock
