// SPDX-License-Identifier: MIT
// `klock each --drain`: asks calls of a batch to start no further item, and waits for their end.
#pragma once

#include "app/context.hpp"
#include "app/requests.hpp"

namespace klock {

// The request to the call whose hold of `batch` has the id `call`. It is a marker under a key that --once
// refuses, and so a stored format. Marker::who is the sender.
inline MarkerName drain_request(const LockName& batch, const std::string& call) {
  return {batch, " drain " + call};
}

// Blocks until the chosen calls have ended, or --wait runs out, and returns the exit status. Each request has
// --store-timeout. Precondition: the store has shared locks. Errors: the store's; refused if a request could
// not reach its call. After an error, some requests may stand.
Result<int> drain_calls(const CallChoice& choice, const Context& context, const LockName& batch);

}  // namespace klock
