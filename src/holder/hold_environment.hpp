// SPDX-License-Identifier: MIT
// The environment variables (KLOCK_TOKEN, KLOCK_HELD and others) that tell a command or a shell which holds
// it runs under. This module writes them and reads them back.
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

// What replaced a store that could not be reached (--if-unavailable). local: a lock on this host alone.
// unlocked: no lock at all. none: there was no fallback, and the hold is in the configured store.
enum class Fallback { none, local, unlocked };

struct KnownToken {
  Token token;
  Fallback fallback = Fallback::none;
};

// These two convert a token from and to the text that scripts see: 32 lower-case hexadecimal digits, with
// "local:" or "none:" in front for a fallback.
std::optional<KnownToken> parse_token(std::string_view text);
std::string token_text(const KnownToken& known);

// The tokens in a value of KLOCK_HELD, without duplicates. Words that are not tokens are skipped.
std::vector<KnownToken> parse_tokens(std::string_view held);

// From now on known_tokens() also returns these tokens, as if they came first in KLOCK_HELD. The environment
// itself does not change. For the main thread only.
void adopt_tokens(const std::vector<KnownToken>& tokens);

// From now on known_tokens() leaves out this token, in place of one that was forgotten earlier. For the main
// thread only.
void forget_token(const Token& token);

constexpr std::size_t k_most_tokens = 64;

// Returns the tokens from adopt_tokens(), KLOCK_HELD and KLOCK_TOKEN, oldest first. They belong to the runs
// that this process is part of, and to the holds of its shell. Anyone may have written these variables, so
// words that are not tokens are skipped. A shell that acquires in a loop leaves behind many tokens of ended
// holds, so beyond k_most_tokens those in the middle are dropped.
std::vector<KnownToken> known_tokens();

// Like known_tokens(), but leaves out the tokens of runs that went on without a lock.
std::vector<Token> ancestor_tokens();

// The value of KLOCK_HELD for a command that runs under `own`: the known tokens, followed by `own`. The value
// has at most 64 tokens. If there are too many, the oldest 31 stay; of the others, those without a live
// keeper are dropped first.
std::string held_tokens(const KnownToken& own);

// The variables that describe a hold to its command or shell: KLOCK_NAME, KLOCK_TOKEN, KLOCK_FENCE,
// KLOCK_MODE and KLOCK_HELD, each with its value.
std::vector<std::pair<std::string, std::string>> hold_variables(const Claim& claim, Fallback fallback,
                                                                std::uint64_t fence);

// Whether one of `holders` has the id of one of the tokens in `ours`.
bool is_among(const std::vector<Holder>& holders, const std::vector<Token>& ours);

}  // namespace klock
