// SPDX-License-Identifier: MIT
#pragma once

#include "app/requests.hpp"
#include "config/store_place.hpp"
#include "holder/hold_environment.hpp"

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace klock {

// Where a hold was taken. It travels as one word, "ID,name=n,prefix=klock:,url=redis://h", with % escapes.
//
// KLOCK_PLACES has a word for each hold; the first release of klock passes that variable on untouched. If
// options chose the place, the word also stands in KLOCK_HELD, so that this one variable is enough behind
// sudo; the first release skips it there. Other holds leave KLOCK_HELD a plain list of tokens.
struct HoldPlace {
  std::string id;                  // Token::id()
  std::vector<std::string> names;  // in their normal spelling: NAME, then those of --also
  std::optional<std::string> key;  // of NAME
  StorePlace store;
};

// The places in the two variables; if KLOCK_HELD alone was passed on, also those of our ancestors, from
// /proc. Anyone may have written them: malformed words are skipped.
std::vector<HoldPlace> known_places();

// hold_variables(), and the place of this hold. `claims`: NAME's first.
std::vector<std::pair<std::string, std::string>> variables_with_place(const LockRequest& request,
                                                                      const Settings& settings,
                                                                      const std::vector<Claim>& claims,
                                                                      Fallback fallback, std::uint64_t fence);

}  // namespace klock
