// SPDX-License-Identifier: MIT
// Finds the tokens that a script has, and checks whether a token still holds a lock.
#pragma once

#include "holder/hold_environment.hpp"
#include "lease/lock_store.hpp"
#include "util/result.hpp"

#include <optional>
#include <string>
#include <vector>

namespace klock {

// Returns the tokens that a script may mean: `given` if it is set, else the first line of `file`. Without
// either, returns KLOCK_TOKEN followed by the tokens in KLOCK_HELD, newest first, because a script may have
// several locks, and a run may have joined another's hold. The result is never empty. Errors: usage, config,
// and system for a file that can't be read; no message shows a token.
Result<std::vector<KnownToken>> find_tokens(const std::optional<std::string>& given,
                                            const std::optional<std::string>& file);

// Whether `token` holds the lock, or has joined its hold. Blocks for the store's answer. Errors: the store's.
Result<bool> is_held_with(LockStore& store, const LockName& lock, const Token& token, Instant deadline,
                          Interrupt interrupt);

}  // namespace klock
