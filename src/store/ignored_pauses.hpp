// SPDX-License-Identifier: MIT
// --ignore-pause: a view of a store that lacks the pauses which some locks had at the start of a line.
#pragma once

#include "lease/lock_store.hpp"

#include <memory>
#include <vector>

namespace klock {

// Wraps `store`. The first inspection, or the first attempt at one of `locks`, reads the pauses of all
// `locks`; after an error the next one does. Acquisitions, inspections and pause_of() then leave those pauses
// out. Any other pause applies: one that was set or replaced later, that of another lock, and in the default
// store root's for another user. Lists and marks show all pauses.
//
// An attempt that passes a pause makes up to three more requests, each with the time that the attempt had
// when it began. Of its acquisition, only take_hold() and the destructor may be called after the result's
// end.
std::unique_ptr<LockStore> ignore_present_pauses(std::unique_ptr<LockStore> store,
                                                 std::vector<LockName> locks);

}  // namespace klock
