// SPDX-License-Identifier: MIT
// A list of fixed capacity for use in constexpr tables.
#pragma once

#include <array>
#include <cstddef>
#include <initializer_list>

namespace klock {

// Holds a few items within a row of a constant table, where GCC 12 refuses an initializer_list member. A list
// with more than `most` items does not compile.
template <class T, std::size_t most>
class ShortList {
 public:
  constexpr ShortList() = default;
  constexpr ShortList(std::initializer_list<T> items) {
    for (const T& item : items) items_.at(size_++) = item;
  }

  const T* begin() const { return items_.data(); }
  const T* end() const { return items_.data() + size_; }

 private:
  std::array<T, most> items_{};
  std::size_t size_ = 0;
};

}  // namespace klock
