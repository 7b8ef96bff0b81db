// SPDX-License-Identifier: MIT
// Tells if sudo(8) has parted klock from the store or the prefix of the user who has called sudo. That user's
// settings are never used, because they must not decide where root connects.
#pragma once

#include "config/settings.hpp"

namespace klock {

// Under sudo it reads /proc and a file in the caller's home. Only root can see the variables that sudo has
// dropped.
std::optional<StoreDoubt> doubt_of_sudo(const RawValues& flags, const Settings& settings, bool has_key);

}  // namespace klock
