// SPDX-License-Identifier: MIT
// --ignore-pause: which pauses a line may pass. store/ignored_pauses.hpp has the rules.
#pragma once

#include "app/context.hpp"
#include "app/requests.hpp"

namespace klock {

// If the line has the option, lets the store of `context` ignore the present pauses of its lock, pool or
// batch, of the locks of --also, and of --job. The store reads them with its first request. Call it before
// any use of the store. A name that is not valid is left to the gate.
void apply_ignore_pause(const RunRequest& request, Context& context);

// Reads those pauses now, for a line that may first wait for its list or its file. Best effort; blocks for
// --store-timeout at most.
void note_ignored_pauses(const Context& context);

}  // namespace klock
