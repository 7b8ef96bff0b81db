// SPDX-License-Identifier: MIT
// Finds the word that a user most likely meant, for "did you mean" hints.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace klock {

// Returns `word` in lower case, with '-' in place of '_'.
std::string usual_spelling(std::string_view word);

// Returns the candidate that `typed` most likely means, or "" if none is close. The first rule that finds a
// candidate decides: (1) `typed` is at most one edit away from it; (2) it begins with `typed`, which has
// three or more letters; (3) `typed` is two edits away from it. An edit adds, drops or changes a letter, or
// swaps two neighbours. The edits must be fewer than half of the candidate's letters. Of two equally close
// candidates, the first wins.
std::string_view nearest_word(std::string_view typed, const std::vector<std::string_view>& candidates);

}  // namespace klock
