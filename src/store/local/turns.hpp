// SPDX-License-Identifier: MIT
#pragma once

#include "store/local/lock_file.hpp"
#include "store/local/records.hpp"
#include "util/clock.hpp"

#include <chrono>
#include <string>
#include <vector>

namespace klock {

// How long a lock that could be had waits for those in its queue. One that is stopped or swapped out would
// keep it for ever, so each gets a turn, and is overtaken then. It keeps its ticket, and comes first once it
// runs again. Exclusion is not touched: `hold` decides.
//
// `waiters` are the first tickets of the queue, ascending. Nothing here blocks or fails: where a record can't
// be read or written, its waiter gets a turn each time. `origin` is our own Person::origin.

// How often those near the front look whether the lock lies free. Together with a turn less than a second.
inline constexpr std::chrono::milliseconds k_near_slice{250};
inline constexpr std::chrono::milliseconds k_turn{700};

// By a signal, as /proc tells. False for a waiter in another pid namespace.
bool is_known_to_be_stopped(const WaitRecord& wait, const std::string& origin);

// Since when the lock has been waiting for them. Whoever finds that first notes `now`, so that all count from
// the same moment and keep their order.
Instant offer_turns(LockFile& file, const std::vector<Ticket>& waiters, Instant now,
                    const std::string& origin);

// Their turns together; who was overtaken gets none.
Duration length_of_turns(const LockFile& file, const std::vector<Ticket>& waiters, const std::string& origin);

// Those of them who were in the queue at that time, or were overtaken since.
std::vector<Ticket> queued_at(const LockFile& file, std::vector<Ticket> waiters, Instant time);

// Their turns are over: nobody need wait for them again.
void mark_overtaken(LockFile& file, const std::vector<Ticket>& waiters);

// We run: takes back what others have noted about us.
void show_alive(LockFile& file, Ticket mine);

}  // namespace klock
