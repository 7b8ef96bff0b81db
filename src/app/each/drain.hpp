// SPDX-License-Identifier: MIT
// `klock each --drain`: asks invocations of a batch to start no further item, and waits for their end.
#pragma once

#include "app/context.hpp"
#include "app/requests.hpp"

namespace klock {

// Blocks until the chosen invocations have ended, or --wait runs out, and returns the exit status. Each
// request has
// --store-timeout. Precondition: the store has shared locks. Errors: the store's; refused if a request could
// not reach its invocation. After an error, some requests may stand.
Result<int> drain_invocations(const InvocationChoice& choice, const Context& context, const LockName& batch);

}  // namespace klock
