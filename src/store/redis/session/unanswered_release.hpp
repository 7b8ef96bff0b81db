// SPDX-License-Identifier: MIT
// Remembers each claim's last release that may still be on its way to a server, so that later requests can
// revoke it; see revoke_releases() in scripts/common.lua. The memory belongs to the process, because a claim
// outlives its sessions. For any thread.
#pragma once

#include "lease/claim.hpp"
#include "util/clock.hpp"

#include <string>

namespace klock::redis {

// The time of a release as the scripts take it.
std::string release_time(Instant sent);

void note_unanswered_release(const Claim& claim, Instant sent);

// The release_time() of the last unanswered release, or "" if there was none.
std::string last_unanswered_release(const Claim& claim);

}  // namespace klock::redis
