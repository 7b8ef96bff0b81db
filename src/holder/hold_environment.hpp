// SPDX-License-Identifier: MIT
#pragma once

#include "lease/claim.hpp"
#include "lease/lock_state.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace klock {

// The replacement for a store that could not be reached (--if-unavailable): the lock of this host alone, or
// no lock at all. none: the hold is in that store.
enum class Fallback { none, local, unlocked };

struct KnownToken {
  Token token;
  Fallback fallback = Fallback::none;
};

// The form that scripts see: 32 lower-case hexadecimal digits; "local:" or "none:" in front for the
// fallbacks.
std::optional<KnownToken> parse_token(std::string_view text);
std::string token_text(const KnownToken& known);

// The tokens in a value of KLOCK_HELD, without duplicates.
std::vector<KnownToken> parse_tokens(std::string_view held);

// Treats these tokens as if they were still in KLOCK_HELD. For the main thread only.
void adopt_tokens(const std::vector<KnownToken>& tokens);

// The tokens of the runs that this process is part of and of the holds that its shell has, oldest first:
// those in KLOCK_HELD, and KLOCK_TOKEN. Anyone may have written these variables: words that are not tokens
// are skipped. At most 64: shells that acquire in a loop leave behind many whose holds have ended, so those
// in the middle are dropped.
std::vector<KnownToken> known_tokens();

// known_tokens() without those of runs that have no lock.
std::vector<Token> ancestor_tokens();

// The value of KLOCK_HELD under `own`. Where a token has to go, those of living keepers are the last.
std::string held_tokens(const KnownToken& own);

// The variables that describe a hold to its command or shell: KLOCK_NAME, KLOCK_TOKEN, KLOCK_FENCE,
// KLOCK_MODE and KLOCK_HELD, each with its value.
std::vector<std::pair<std::string, std::string>> hold_variables(const Claim& claim, Fallback fallback,
                                                                std::uint64_t fence);

// Whether one of `holders` has one of these tokens.
bool is_among(const std::vector<Holder>& holders, const std::vector<Token>& ours);

}  // namespace klock
