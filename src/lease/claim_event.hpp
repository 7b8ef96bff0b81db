// SPDX-License-Identifier: MIT
#pragma once

#include "lease/claim.hpp"
#include "lease/event.hpp"

namespace klock {

// An event for `claim` with this host's current time. The caller adds any further details.
Event event_of(EventKind kind, const Claim& claim);

}  // namespace klock
