// SPDX-License-Identifier: MIT
#include "config/values/nearest.hpp"

#include <algorithm>
#include <cstddef>
#include <numeric>
#include <utility>

namespace klock {
namespace {

// Computes the edit distance, one row of the matrix at a time. Swapping two adjacent letters counts as one
// edit.
std::size_t distance(std::string_view a, std::string_view b) {
  std::vector<std::size_t> row(b.size() + 1);
  std::iota(row.begin(), row.end(), std::size_t{0});
  std::vector<std::size_t> above;
  for (std::size_t i = 0; i < a.size(); ++i) {
    const std::vector<std::size_t> two_above = std::exchange(above, row);
    row[0] = i + 1;
    for (std::size_t j = 0; j < b.size(); ++j) {
      row[j + 1] = std::min({above[j] + (a[i] == b[j] ? 0 : 1), row[j] + 1, above[j + 1] + 1});
      if (i > 0 && j > 0 && a[i] == b[j - 1] && a[i - 1] == b[j])
        row[j + 1] = std::min(row[j + 1], two_above[j - 1] + 1);
    }
  }
  return row.back();
}

}  // namespace

std::string usual_spelling(std::string_view word) {
  std::string usual(word);
  for (char& c : usual) {
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
    if (c == '_') c = '-';
  }
  return usual;
}

std::string_view nearest_word(std::string_view typed, const std::vector<std::string_view>& candidates) {
  constexpr std::size_t k_most = 2;
  const std::string word = usual_spelling(typed);
  std::string_view best;
  std::size_t best_distance = k_most + 1;
  for (const std::string_view candidate : candidates) {
    if (word.size() > candidate.size() + k_most) continue;  // cannot be close; saves time on a huge word
    const std::size_t found = distance(word, candidate);
    if (found < best_distance && found * 2 < candidate.size()) {
      best = candidate;
      best_distance = found;
    }
  }
  if (best_distance > 1 && word.size() >= 3)
    for (const std::string_view candidate : candidates)
      if (candidate.starts_with(word)) return candidate;
  return best;
}

}  // namespace klock
