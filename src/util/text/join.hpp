// SPDX-License-Identifier: MIT
// Joins strings with a separator.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

template <class Text = std::string_view>
std::string join(const std::vector<Text>& items, std::string_view between) {
  std::string text;
  for (std::size_t i = 0; i < items.size(); ++i) text.append(i == 0 ? "" : between).append(items[i]);
  return text;
}

}  // namespace klock
