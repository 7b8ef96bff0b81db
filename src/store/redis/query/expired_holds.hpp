// SPDX-License-Identifier: MIT
// Finds the holds that have expired but whose end nobody has logged yet, for `klock log` and `klock stats`.
#pragma once

#include "lease/event.hpp"
#include "store/redis/query/lock_reader.hpp"

#include <string>
#include <vector>

namespace klock::redis {

// Finds out which of the `overdue` holds (Counted::overdue) have expired. It only reads, so every caller gets
// the same answer until a script logs the end (close_expired() in scripts/log.lua). A hold is left out if it
// is still held or was logged as released, or if its lock or the log cannot be read. A hold with any other
// end in the log is returned with Event::result_only set, as only its failure remains to be counted. `client`
// must lead to the server that has the log. Blocks until the deadline at most.
std::vector<Event> confirm_expired(std::vector<Event> overdue, LockReader& reader, Client& client,
                                   const std::string& prefix, Instant deadline, Interrupt interrupt);

}  // namespace klock::redis
