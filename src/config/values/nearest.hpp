// SPDX-License-Identifier: MIT
// Finds the word that a user most likely meant, for "did you mean" hints.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace klock {

// Returns `word` in lower case, with '-' in place of '_'.
std::string usual_spelling(std::string_view word);

// Returns the candidate that `typed` most likely means, or "" if none is close. A candidate is close if it
// begins with `typed` and `typed` has three or more letters, or if `typed` misspells it. A misspelling has at
// most two letters added, dropped, changed or swapped, and fewer than half of the candidate's letters. Of two
// equally close candidates, the first wins.
std::string_view nearest_word(std::string_view typed, const std::vector<std::string_view>& candidates);

}  // namespace klock
