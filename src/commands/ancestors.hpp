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

// What stands in for the store that the settings name, as that could not be reached (--if-unavailable): the
// lock of this host alone, or no lock at all. none: the hold is in that store.
enum class Fallback { none, local, unlocked };

struct KnownToken {
  Token token;
  Fallback fallback = Fallback::none;
};

// As scripts have it: 32 lower-case hexadecimal digits; "local:" or "none:" in front for the fallbacks.
std::optional<KnownToken> parse_token(std::string_view text);
std::string token_text(const KnownToken& known);

// Those in a value of KLOCK_HELD, each once.
std::vector<KnownToken> parse_tokens(std::string_view held);

// From now on they count as if they stood in KLOCK_HELD, which has lost them. For the main thread only.
void adopt_tokens(const std::vector<KnownToken>& tokens);

// The tokens of the runs that this process is part of and of the holds that its shell has, oldest first:
// those in KLOCK_HELD, and KLOCK_TOKEN. Anyone may have written these variables: what is no token is left
// out. At most 64: shells that acquire in a loop leave behind many whose holds have ended, so those in the
// middle go.
std::vector<KnownToken> known_tokens();

// Those of them that have a hold somewhere.
std::vector<Token> ancestor_tokens();

// The value of KLOCK_HELD under `own`.
std::string held_tokens(const KnownToken& own);

// What a command or a shell is told of the hold that it has: KLOCK_NAME, KLOCK_TOKEN, KLOCK_FENCE, KLOCK_MODE
// and KLOCK_HELD, each with its value.
std::vector<std::pair<std::string, std::string>> hold_variables(const Claim& claim, Fallback fallback,
                                                                std::uint64_t fence);

// Whether one of `holders` has one of these tokens.
bool is_among(const std::vector<Holder>& holders, const std::vector<Token>& ours);

}  // namespace klock
