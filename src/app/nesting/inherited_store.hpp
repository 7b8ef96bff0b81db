// SPDX-License-Identifier: MIT
#pragma once

#include "app/requests.hpp"

namespace klock {

// A command or shell that has a hold finds it with the plain name: these add the store, the prefix and the
// key of that hold to a request. See "Where a hold is found" in klock-nesting(7).
//
// Without a hold of that name they touch nothing. If the hold is elsewhere than the settings say, they may
// block to ask its store whether it still stands. They never fail: the command will meet the same error and
// tell it.
void inherit_store(RunRequest& request);
void inherit_store(FlockRequest& request) = delete;  // its name is a file
void inherit_store(AcquireRequest& request);
void inherit_store(HoldingRequest& request);
void inherit_store(WaitRequest& request);
void inherit_store(StatusRequest& request);
void inherit_store(ForceReleaseRequest& request);
void inherit_store(OnceRequest& request);
void inherit_store(LogRequest& request);

}  // namespace klock
