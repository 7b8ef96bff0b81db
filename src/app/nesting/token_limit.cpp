// SPDX-License-Identifier: MIT
#include "app/nesting/token_limit.hpp"

#include "app/nesting/hold_places.hpp"
#include "app/nesting/inherited_store.hpp"
#include "holder/hold_label.hpp"

#include <algorithm>

namespace klock {

bool make_room_for_token() {
  const std::vector<KnownToken> tokens = known_tokens();
  if (tokens.size() < k_most_tokens) return true;
  const std::vector<HoldPlace> places = known_places();
  const std::set<std::string> kept = kept_holds();
  for (std::size_t i = 0; i < tokens.size(); ++i) {
    const KnownToken& known = tokens[i];
    if (kept.contains(known.token.id())) continue;
    const auto place = std::ranges::find(places, known.token.id(), &HoldPlace::id);
    // Without its place a hold cannot be looked up. The older tokens may then be those of our callers.
    const Result<bool> lasts =
        place != places.end() ? still_stands_at(*place, known) : Result<bool>(i < k_most_tokens / 2 - 1);
    if (!lasts) return false;
    if (*lasts) continue;
    forget_token(known.token);
    return true;
  }
  return false;
}

}  // namespace klock
