// SPDX-License-Identifier: MIT
// Builds the hints that tell a user which command would end a hold.
#pragma once

#include "app/context.hpp"
#include "app/requests.hpp"

#include <string>

namespace klock {

struct HoldAdvice {
  std::string holder;  // a description of the holder; empty if none was seen
  std::string hint;    // how to end the hold without its token
};

// Tells who holds `lock` and how to end that hold, for a request that has no token or the wrong one. Asks the
// store, and blocks for 2 s at most.
HoldAdvice advise_without_token(const Context& context, const HoldingRequest& request, const LockName& lock);

}  // namespace klock
