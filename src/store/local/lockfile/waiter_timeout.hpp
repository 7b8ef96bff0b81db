// SPDX-License-Identifier: MIT
// How long a free lock waits for the waiters in its queue before later waiters may overtake them.
#pragma once

#include "store/local/lockfile/lock_file.hpp"
#include "store/local/lockfile/records.hpp"
#include "util/clock.hpp"

#include <chrono>
#include <cstddef>
#include <string>
#include <vector>

namespace klock {

// A stopped or swapped-out waiter would block the lock for ever, so each waiter has a timeout, after which it
// is overtaken. It keeps its ticket, and comes first once it runs again. Exclusion is not affected, as the
// byte `hold` decides that.
//
// Elapsed time alone does not show that a waiter is frozen: another user may have had the lock meanwhile. So
// an offer of the free lock is also written to the waiter's record, and a running waiter clears the offer
// whenever it checks the lock. A waiter is overtaken only if it has not cleared its own offer.
//
// `waiters` are the first tickets of the queue, ascending. `origin` is our own ProcessInfo::origin. Nothing
// here blocks or fails: a waiter whose record cannot be read or written gets its full timeout each time.

// How often waiters near the front check whether the lock is free. This interval plus k_waiter_timeout is
// less than a second.
inline constexpr std::chrono::milliseconds k_near_slice{250};
inline constexpr std::chrono::milliseconds k_waiter_timeout{700};
inline constexpr std::size_t k_near = 8;  // a waiter with at most this many tickets ahead is near the front

// How often a waiter that is not near the front checks whether the lock is free.
Duration far_slice(std::size_t tickets_ahead);

// Whether /proc shows that a signal has stopped the waiter. False for a waiter in another pid namespace.
bool is_known_to_be_stopped(const WaitRecord& wait, const std::string& origin);

// Whether the waiter is not stopped, and has most of its timeout left. If so, and if it is the first waiter,
// offer_lock() makes no offer to the others.
bool may_still_answer(const WaitRecord& wait, const std::string& origin);

struct Offers {
  Instant since;            // when the first waiter got its offer; all timeouts count from here
  Instant answers_due{};    // until this time a running waiter may still clear its offer
  bool all_written = true;  // false: some waiter has no offer, and so cannot answer
};

// Offers the free lock to the waiters that are not overtaken and have no open offer. At first only the first
// of them gets an offer; the others get theirs once the first is known to be stopped, or its answer is
// overdue.
Offers offer_lock(LockFile& file, const std::vector<Ticket>& waiters, Instant now, const std::string& origin);

// How long to wait before overtaking all of `waiters`: k_waiter_timeout for each that is not overtaken yet.
// Stops counting once the sum is more than `enough`.
Duration total_timeout(const LockFile& file, const std::vector<Ticket>& waiters, Duration enough);

// Records that the timeouts of `waiters` have run out, so that nobody waits for them again.
void record_overtaken(LockFile& file, const std::vector<Ticket>& waiters);

// Returns a socket that becomes readable when `waiter` is overtaken, which unlocks no byte. The socket is not
// open if sockets are denied or another process listens already. Other network namespaces are not heard.
Fd listen_for_overtaking(const LockFile& file, Ticket waiter);

// Shows that we are running, by clearing the offer and the `overtaken` flag in our own record.
void show_alive(LockFile& file, Ticket mine);

}  // namespace klock
