// SPDX-License-Identifier: MIT
// Builds the Claim for a lock from the command line and the settings.
#pragma once

#include "app/context.hpp"
#include "app/requests.hpp"
#include "config/settings.hpp"
#include "lease/claim.hpp"
#include "util/result.hpp"

namespace klock {

// Returns the part of a claim that `run` and `acquire` have in common, with a new token. The caller adds
// Claim::who and its own options. Errors: usage and config; system (no random numbers).
Result<Claim> make_claim(const LockRequest& request, const Context& context);

// Returns the Once for the --once key `typed`, which must be valid. The key is normalized unless `exact` is
// set, as it is for a lock given with --key.
Once make_once(const std::string& typed, bool exact, const Settings& settings);

}  // namespace klock
