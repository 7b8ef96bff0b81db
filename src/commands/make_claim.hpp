// SPDX-License-Identifier: MIT
#pragma once

#include "commands/commands.hpp"
#include "config/settings.hpp"
#include "lease/claim.hpp"
#include "util/result.hpp"

namespace klock {

// What `run` and `acquire` claim alike, with a token of its own. The caller adds who wants it and what else
// it asks for. Errors: usage and config; system (no random numbers).
Result<Claim> make_claim(const LockRequest& request, const Settings& settings);

// The work that --once calls `typed` (checked). Under an `exact` lock (--key) its key is exact too.
Once make_once(const std::string& typed, bool exact, const Settings& settings);

}  // namespace klock
