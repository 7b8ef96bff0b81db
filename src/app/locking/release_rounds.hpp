// SPDX-License-Identifier: MIT
// Releases locks in rounds, so that a missing reply for one lock does not delay the others, and so that a
// connection that has gone silent is replaced.
#pragma once

#include "lease/lock_store.hpp"

#include <functional>
#include <vector>

namespace klock {

// Calls `release` for the indexes 0 to `count` - 1, and again in further rounds for those where it returned
// false. Each call must return by its `until`. In the first round a call gets one second, or less (but at
// least 20 ms) if that is needed to try all locks before `limit`; the time doubles with each round. When only
// one lock is left, it gets three times as long. The rounds do not stop at `limit`: `release` must give up by
// returning true.
void release_in_rounds(std::size_t count, Instant limit,
                       const std::function<bool(std::size_t index, Instant until)>& release);

// Whether a release should be tried again: it has failed with a temporary error or has run out of time, and
// its round's deadline `until` was earlier than the overall `limit`.
bool needs_another_round(const Result<ReleaseResult>& released, Instant until, Instant limit);

// Ends the release of a guard or keeper that is asked to end, as at a shutdown.
struct ReleaseCutoff {
  Interrupt signal = {};   // raised by an ending signal
  Instant time = k_never;  // the signal has no effect before this time

  // Hold::release() for one round. The status is `interrupted` once the signal has had its effect.
  Result<ReleaseResult> release(Hold& hold, const HoldEnd& how, Instant deadline) const;
};

// Releases unused holds, the last one first; `why` is for the log. Blocks until `limit` at most. Best effort:
// a hold that can't be released ends with its lease.
void release_unused(const std::vector<Hold*>& holds, Instant limit, const std::string& why,
                    const ReleaseCutoff& cutoff = {});

}  // namespace klock
