// SPDX-License-Identifier: MIT
// Reads the list of `klock each`, and splits it into items.
#pragma once

#include "util/result.hpp"

#include <cstdlib>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace klock {

inline constexpr std::size_t k_longest_item = std::size_t{100} << 10;  // bytes
inline constexpr std::size_t k_most_list_items = 10'000'000;
inline constexpr std::size_t k_largest_list = std::size_t{1} << 30;  // bytes

using ItemTexts = std::vector<std::string_view>;

// realloc(3) moves a large text without a copy, and reports a lack of memory.
struct ListText {
  std::unique_ptr<char, decltype(&std::free)> bytes{nullptr, std::free};
  std::size_t size = 0;

  std::string_view view() const { return {bytes.get(), size}; }
};

// Blocks until the end of `fd`, or of the first item that is far too long, without a deadline. Calls
// `on_slow` once if that takes five seconds. Errors: bad_input.
Result<ListText> read_list(int fd, bool null, const std::function<void()>& on_slow);

// The distinct, non-empty items of `text` in their order, as views into it. Of items with the same
// bare_item(), the first stays. With `null` an item ends with NUL. Otherwise it is a line, less a byte order
// mark before it and carriage returns after it; a line of only spaces and tabs is empty. Errors: bad_input,
// also if other items share an identity_of(), or if the memory has no room for an invocation that needs
// `more_per_item` further bytes.
Result<ItemTexts> split_list(std::string_view text, bool null, std::size_t more_per_item = 0);

}  // namespace klock
