// SPDX-License-Identifier: MIT
#pragma once

#include "app/context.hpp"
#include "app/requests.hpp"
#include "config/settings.hpp"
#include "lease/claim.hpp"
#include "util/result.hpp"

namespace klock {

// The part of a claim that `run` and `acquire` have in common, with a new token. The caller adds who wants it
// and what else it asks for. Errors: usage and config; system (no random numbers).
Result<Claim> make_claim(const LockRequest& request, const Context& context);

// The Once for the --once key `typed`, which must be valid. Under an `exact` lock (--key) its key is exact
// too.
Once make_once(const std::string& typed, bool exact, const Settings& settings);

}  // namespace klock
