// SPDX-License-Identifier: MIT
#pragma once

#include "app/requests.hpp"

namespace klock {

// A command or shell that has a hold finds it with the plain name: these add the store, the prefix and the
// key of that hold to a request. See "Where a held lock is looked for" in klock(1).
//
// Without a hold of that name they touch nothing. If the hold is elsewhere than the settings say, they may
// block to ask its store whether it still stands. They never fail: the command will meet the same error and
// tell it.
void recall_hold(RunRequest& request);
void recall_hold(FlockRequest& request) = delete;  // its name is a file
void recall_hold(AcquireRequest& request);
void recall_hold(HoldingRequest& request);
void recall_hold(WaitRequest& request);
void recall_hold(StatusRequest& request);
void recall_hold(ForceReleaseRequest& request);
void recall_hold(OnceRequest& request);
void recall_hold(LogRequest& request);

}  // namespace klock
