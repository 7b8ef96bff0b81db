// SPDX-License-Identifier: MIT
// `klock pause -w`: waits until paused jobs have come to rest.
#pragma once

#include "app/context.hpp"

namespace klock {

// Polls for at most `time`, until no run of the `jobs` (see JobStatus::lock) is under way and none of their
// locks is held. Returns 0 if they are still paused then; otherwise says why not, and returns 75. Errors: the
// store's; an outage only if it lasts to the end of `time`.
Result<int> await_idle_jobs(const Context& context, const std::vector<LockName>& jobs, Duration time);

}  // namespace klock
