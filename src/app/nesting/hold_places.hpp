// SPDX-License-Identifier: MIT
// Passes the place of a hold (its store, prefix, names and key) to nested klock commands in the environment.
#pragma once

#include "app/requests.hpp"
#include "config/store_place.hpp"
#include "holder/hold_environment.hpp"

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace klock {

// Where a hold was taken. In the environment a place is one word with % escapes, such as
// "ID,name=n,prefix=klock:,url=redis://h".
//
// KLOCK_PLACES has a word for each hold. If options chose the place, the word is also put into KLOCK_HELD, so
// that passing this one variable through sudo is enough. For other holds KLOCK_HELD has only the token.
struct HoldPlace {
  std::string id;                  // Token::id()
  std::vector<std::string> names;  // in their normal spelling: NAME, then those of --also
  std::optional<std::string> key;  // the --key of NAME
  StorePlace store;
  pid_t owner = 0;          // the shell that has called `acquire` for itself, or 0
  std::uint64_t fence = 0;  // the KLOCK_FENCE of the hold; 0: unknown
  bool is_of_run = false;   // the variables were made for a command, and not for a shell
};

// Returns the places in KLOCK_PLACES and KLOCK_HELD, but only those of holds with one of `tokens`. If
// KLOCK_PLACES is not set, its value is read from our ancestors through /proc. Anyone may have written the
// variables, so malformed words are skipped.
std::vector<HoldPlace> known_places(const std::vector<KnownToken>& tokens = known_tokens());

// Whether /proc shows that the klock process `run` has none of the names that its callers hold, so that it
// keeps none of their locks for its command.
bool holds_only_other_locks(pid_t run);

// If a shell has acquired `name` for itself, removes the tokens with which its callers hold the same lock.
// For a background job of that shell, also removes the shell's earlier holds, as those are for other jobs.
// The first token always stays.
void drop_tokens_of_callers(const std::string& name, std::vector<KnownToken>& tokens);

// Returns hold_variables() with the place of this hold added, and with --one-of KLOCK_ITEM. `claims` begins
// with the claim for NAME.
std::vector<std::pair<std::string, std::string>> variables_with_place(const LockRequest& request,
                                                                      const Settings& settings,
                                                                      const std::vector<Claim>& claims,
                                                                      Fallback fallback, std::uint64_t fence,
                                                                      pid_t owner = 0);

}  // namespace klock
