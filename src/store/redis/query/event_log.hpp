// SPDX-License-Identifier: MIT
// Reads the audit log: the stream that scripts/log.lua and TransactionLog write.
#pragma once

#include "lease/event.hpp"
#include "store/redis/client/client.hpp"

#include <string>

namespace klock::redis {

// Implements History::events(). `client` must lead to the server that has the log.
Io<EventPage> read_events(Client& client, const std::string& prefix, const EventQuery& query,
                          Instant deadline, Interrupt interrupt);

// Parses one entry of the stream: an id, and names with values. nullopt: it is no event that we know.
std::optional<Event> parse_event_entry(const Reply& entry, const std::string& prefix);

}  // namespace klock::redis
