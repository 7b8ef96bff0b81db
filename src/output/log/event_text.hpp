// SPDX-License-Identifier: MIT
// Formats one event of `klock log`, as text or as JSON.
#pragma once

#include "lease/event.hpp"

#include <string>

namespace klock {

// One line for people, safe for a terminal: the local time, the kind of event, the lock, the process
// concerned, and the details.
std::string event_text(const Event& event);

// event_json() followed by a newline. The line is safe for a terminal, as characters outside ASCII are
// written as \uNNNN.
std::string event_json_line(const Event& event);

}  // namespace klock
