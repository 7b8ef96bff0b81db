// SPDX-License-Identifier: MIT
// The second half of `klock force-release`: waiting for holders that were asked to stop.
#pragma once

#include "app/stop/hold_watch.hpp"

#include <functional>
#include <string>
#include <vector>

namespace klock {

struct StopContext {
  const Context& context;
  const StopRequest& request;
  // Prints a message about a hold: what happened, and a hint.
  std::function<void(const WatchedHold&, const std::string&, const std::string&)> tell;
};

// Blocks until the holders of `asked` have ended (returns true) or --wait runs out (returns false). `seen_at`
// is a time just before `asked` was read from the store. Reports for each hold whether its holder has stopped
// the work. If a holder does not answer, the stop request is logged. Errors: the store's.
Result<bool> await_stop(const StopContext& stop, std::vector<LockState> asked, Instant seen_at);

// For a holder that has obeyed `request`, before its release: logs a `warning` about work that goes on, so
// that await_stop() repeats it. Best effort; blocks for a second at most.
void log_incomplete_stop(LockStore& store, const Claim& claim, const Lease& lease, const StopRequest& request,
                         const std::string& warning);

}  // namespace klock
