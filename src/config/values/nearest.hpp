// SPDX-License-Identifier: MIT
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace klock {

// In lower case, with '-' for '_'.
std::string usual_spelling(std::string_view word);

// The candidate that `typed` most likely means: a misspelling of it (at most two letters added, dropped,
// changed or swapped, and fewer than half of them), or its first three or more letters. Of two that are
// equally close, the first. Empty: none is close.
std::string_view nearest_word(std::string_view typed, const std::vector<std::string_view>& candidates);

}  // namespace klock
