// SPDX-License-Identifier: MIT
// Draws the chart of `klock log --timeline`: who waited for each lock, and who held it when.
#pragma once

#include "lease/event.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace klock {

// The chart has a line for each claim. Time runs from left to right, from `from_ms` (0 means the start of the
// earliest claim) to `to_ms` or the last event, whichever is later. Each claim's line has at most `width`
// columns; a `width` below 40 counts as 40. `events` must be sorted oldest first. A hold whose end was not
// logged ends where the next exclusive hold begins.
std::string timeline_text(const std::vector<Event>& events, std::int64_t from_ms, std::int64_t to_ms,
                          std::size_t width);

}  // namespace klock
