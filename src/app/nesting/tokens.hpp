// SPDX-License-Identifier: MIT
#pragma once

#include "holder/hold_environment.hpp"
#include "lease/lock_store.hpp"
#include "util/result.hpp"

#include <optional>
#include <string>
#include <vector>

namespace klock {

// The token that a script means: `given`, else the first line of `file`, else KLOCK_TOKEN; or, after it, one
// of those in KLOCK_HELD, newest first: a script may have several locks, and a run may have joined the hold
// of another. Not empty. Errors: usage, and system for a file that can't be read; no message shows the token.
Result<std::vector<KnownToken>> find_tokens(const std::optional<std::string>& given,
                                            const std::optional<std::string>& file);

// Whether `token` holds the lock, in either spelling, or has joined its hold. Blocks for the store's answer.
// Errors: the store's.
Result<bool> is_held_with(LockStore& store, const LockName& lock, const Token& token, Instant deadline,
                          Interrupt interrupt);

}  // namespace klock
