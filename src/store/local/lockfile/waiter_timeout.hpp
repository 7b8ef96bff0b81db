// SPDX-License-Identifier: MIT
#pragma once

#include "store/local/lockfile/lock_file.hpp"
#include "store/local/lockfile/records.hpp"
#include "util/clock.hpp"

#include <chrono>
#include <cstddef>
#include <string>
#include <vector>

namespace klock {

// How long a free lock waits for the waiters in its queue. A stopped or swapped-out waiter would block it for
// ever, so each gets a limited turn and is then overtaken. It keeps its ticket, and comes first once it runs
// again. Exclusion is not affected: `hold` decides that.
//
// The time alone does not show that a waiter is frozen: another user may have had the lock during its turn.
// So a turn is also offered in the waiter's record, and a waiter that runs clears the offer whenever it looks
// at the lock. A waiter is overtaken only if it has left its own offer unanswered.
//
// `waiters` are the first tickets of the queue, ascending. Nothing here blocks or fails: where a record can't
// be read or written, its waiter gets a turn each time. `origin` is our own ProcessInfo::origin.

// How often waiters near the front check whether the lock is free. This plus one turn is less than a second.
inline constexpr std::chrono::milliseconds k_near_slice{250};
inline constexpr std::chrono::milliseconds k_waiter_timeout{700};
inline constexpr std::size_t k_near = 8;  // tickets ahead

// How often the waiters further back check.
Duration far_slice(std::size_t tickets_ahead);

// Whether /proc shows that a signal has stopped the waiter. False for a waiter in another pid namespace.
bool is_known_to_be_stopped(const WaitRecord& wait, const std::string& origin);

struct Offers {
  Instant since;            // the oldest waiter's offer: everybody counts the turns from this moment
  Instant answers_due{};    // until then a waiter that runs may still clear its offer
  bool all_written = true;  // false: some waiter has no offer, and so cannot answer
};

// Offers the free lock to the waiters that have no offer yet, or have cleared it.
Offers offer_lock(LockFile& file, const std::vector<Ticket>& waiters, Instant now, const std::string& origin);

// The sum of their turns. A waiter that was overtaken gets none.
Duration total_timeout(const LockFile& file, const std::vector<Ticket>& waiters, const std::string& origin);

// Their turns are over: nobody need wait for them again.
void record_overtaken(LockFile& file, const std::vector<Ticket>& waiters);

// Shows that we are running: clears what others have recorded about us.
void show_alive(LockFile& file, Ticket mine);

}  // namespace klock
