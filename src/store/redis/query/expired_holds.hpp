// SPDX-License-Identifier: MIT
#pragma once

#include "lease/event.hpp"
#include "store/redis/query/lock_reader.hpp"

#include <string>
#include <vector>

namespace klock::redis {

// Finds out which of the `overdue` holds (Counted::overdue) have expired. It only reads, so every reader
// comes to the same answer until a script logs the end (close_expired() in scripts/log.lua). A hold is left
// out if it is still held, or if its lock or the log cannot be read. A hold whose end was logged without its
// failure being counted is returned as Event::result_only. `client` is for the keys of the prefix. Blocks
// until the deadline at most.
std::vector<Event> confirm_expired(std::vector<Event> overdue, LockReader& reader, Client& client,
                                   const std::string& prefix, Instant deadline, Interrupt interrupt);

}  // namespace klock::redis
