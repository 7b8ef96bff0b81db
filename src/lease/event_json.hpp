// SPDX-License-Identifier: MIT
// Converts events to and from lines of JSON.
#pragma once

#include "lease/event.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace klock {

// One event as one line of JSON, without the line's end: time (UTC, microseconds), event, name, key, store
// (if given), mode, slots, id, fence, user, host, pid, program, command, message, waited_ms, held_ms,
// late_ms, by, reason; for `acquired` also group and has_result, and for `stop_requested` unstopped. Any
// other field whose value is empty or unknown is left out.
std::string event_json(const Event& event, std::string_view store = {});

// Parses a line that event_json() wrote. Returns nullopt if the line is not a JSON object, names an unknown
// event, has no valid time, or is longer than any event. Other fields of the wrong type are ignored.
std::optional<Event> parse_event(std::string_view line);

}  // namespace klock
