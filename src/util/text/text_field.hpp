// SPDX-License-Identifier: MIT
// Puts text into a field of fixed size, as in a datagram or in shared memory.
#pragma once

#include <array>
#include <string_view>

namespace klock {

// Cuts `text` so that `field` ends in NUL.
template <std::size_t size>
void put_text(std::array<char, size>& field, std::string_view text) {
  field = {};
  text.copy(field.data(), size - 1);
}

}  // namespace klock
