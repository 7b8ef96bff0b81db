// SPDX-License-Identifier: MIT
#include "util/text/pattern.hpp"

#include "util/text/unicode.hpp"

#include <fnmatch.h>

#include <algorithm>
#include <vector>

namespace klock {
namespace {

constexpr std::size_t k_high_bytes = 128;

// A byte that is not UTF-8 counts as a character of its own.
std::vector<std::string_view> characters_of(std::string_view text) {
  std::vector<std::string_view> characters;
  for (; !text.empty(); text.remove_prefix(characters.back().size()))
    characters.push_back(text.substr(0, std::max<std::size_t>(decode_utf8(text).length, 1)));
  return characters;
}

}  // namespace

// A static program has no UTF-8 locale. So each character outside ASCII is replaced by one high byte, in the
// order of the characters, which keeps ranges intact.
bool matches_pattern(const std::string& text, const std::string& pattern) {
  std::vector<std::string_view> alphabet;
  if (pattern.find_first_of("?[") != std::string::npos)
    for (const std::string* one : {&text, &pattern})
      std::ranges::copy_if(characters_of(*one), std::back_inserter(alphabet),
                           [](std::string_view character) { return (character.front() & 0x80) != 0; });
  std::ranges::sort(alphabet);
  alphabet.erase(std::unique(alphabet.begin(), alphabet.end()), alphabet.end());
  if (alphabet.empty() || alphabet.size() > k_high_bytes)
    return fnmatch(pattern.c_str(), text.c_str(), 0) == 0;
  const auto in_bytes = [&](std::string_view one) {
    std::string bytes;
    for (const std::string_view character : characters_of(one)) {
      const auto index = std::ranges::lower_bound(alphabet, character) - alphabet.begin();
      bytes += (character.front() & 0x80) != 0 ? static_cast<char>(0x80 + index) : character.front();
    }
    return bytes;
  };
  return fnmatch(in_bytes(pattern).c_str(), in_bytes(text).c_str(), 0) == 0;
}

}  // namespace klock
