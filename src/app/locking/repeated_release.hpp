// SPDX-License-Identifier: MIT
// Finds out why a repeated release has found no hold. Usually an earlier try has ended the hold, and its
// reply was lost. But the failover that broke that try may also have lost the hold while the work still ran.
#pragma once

#include "lease/lock_store.hpp"

namespace klock {

struct EndedHold {
  const Claim& claim;
  const Lease& lease;
  Instant work_end;  // no release was sent before this time
};

// Corrects `released`, the answer to a release with `how`. `is_repeated`: an earlier call of Hold::release()
// has failed. After such a call or with ReleaseResult::is_assumed, a missing hold counts as lost only if the
// log shows the loss or an overlap, and ReleaseResult::marker tells whether the marker exists. Only in those
// cases is the store asked, for a few seconds at most.
void verify_release(LockStore& store, const EndedHold& hold, const HoldEnd& how, bool is_repeated,
                    ReleaseResult& released);

}  // namespace klock
