// SPDX-License-Identifier: MIT
#pragma once

#include "store/local/lock_file.hpp"
#include "store/local/records.hpp"
#include "util/clock.hpp"

#include <chrono>
#include <string>
#include <vector>

namespace klock {

// How long a free lock waits for the waiters in its queue. A stopped or swapped-out waiter would block it for
// ever, so each gets a limited turn and is then overtaken. It keeps its ticket, and comes first once it runs
// again. Exclusion is not affected: `hold` decides that.
//
// `waiters` are the first tickets of the queue, ascending. Nothing here blocks or fails: where a record can't
// be read or written, its waiter gets a turn each time. `origin` is our own Person::origin.

// How often waiters near the front check whether the lock is free. This plus one turn is less than a second.
inline constexpr std::chrono::milliseconds k_near_slice{250};
inline constexpr std::chrono::milliseconds k_turn{700};

// Whether /proc shows that a signal has stopped the waiter. False for a waiter in another pid namespace.
bool is_known_to_be_stopped(const WaitRecord& wait, const std::string& origin);

// Since when the lock has been waiting for them. The first process to notice records `now`, so that all count
// from the same moment and keep their order.
Instant offer_turns(LockFile& file, const std::vector<Ticket>& waiters, Instant now,
                    const std::string& origin);

// The sum of their turns. A waiter that was overtaken gets none.
Duration length_of_turns(const LockFile& file, const std::vector<Ticket>& waiters, const std::string& origin);

// Those of them who were in the queue at that time, or were overtaken since.
std::vector<Ticket> queued_at(const LockFile& file, std::vector<Ticket> waiters, Instant time);

// Their turns are over: nobody need wait for them again.
void mark_overtaken(LockFile& file, const std::vector<Ticket>& waiters);

// Shows that we are running: clears what others have recorded about us.
void show_alive(LockFile& file, Ticket mine);

}  // namespace klock
